package upgrade

// knobRecord is a KindKnob record.
//
//handover:record
type knobRecord struct {
	name  string `handover:"1"`
	value string `handover:"2"`
	why   string `handover:"3"`
}

// callerRecord is a KindCaller record.
//
//handover:record
type callerRecord struct {
	socket string `handover:"1"` // the name of the listener
	input  []byte `handover:"2"` // already read from the connection
}

// metricRecord is a handover.KindMetric record.
//
//handover:record
type metricRecord struct {
	series string `handover:"1"`
	bits   uint64 `handover:"2"` // of a float64
}
