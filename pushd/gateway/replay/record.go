package replay

// Record is a handover.KindRing record that carries a buffer to the next process. The last release uses field 12.
//
//handover:record
type Record struct {
	User       []byte   `handover:"1"`
	pos        uint32   `handover:"2"`
	base       uint32   `handover:"3"`
	usedAt     uint32   `handover:"4"`
	idleAt     uint32   `handover:"5"`
	messages   []uint64 `handover:"6"`  // the names of the messages
	entries    []uint64 `handover:"13"` // replaces messages if there are holes (0) or segments, which old builds cannot read
	extra      uint32   `handover:"14"`
	leftAt     uint32   `handover:"15"`
	polled     uint64   `handover:"16"`
	arrival    arrival  `handover:"17,omitempty"`
	incomplete bool     `handover:"19"`
	ids        []uint64 `handover:"7"`
	skews      []uint64 `handover:"21"` // see Buffer.skews
}

// snapshotRecord is a handover.KindRing record that carries a buffer to another node. The last release uses the
// fields 12, 19 and 20.
//
//handover:record
type snapshotRecord struct {
	user      string   `handover:"1"`
	pos       uint32   `handover:"2"`
	idleAt    uint32   `handover:"5"`
	messages  []uint64 `handover:"6"` // the names of the messages; 0 is none
	ids       []uint64 `handover:"7"`
	earlier   []uint64 `handover:"18"` // see Snapshot
	epoch     string   `handover:"8"`
	clock     uint32   `handover:"9"`           // of the writer
	sentAt    []uint64 `handover:"10,repeated"` // plus 1; the latest counts
	connected bool     `handover:"11"`
	held      bool     `handover:"22"`
}

// savedLoss encodes the time of the last gap for all clients, as the records of every node have it.
func savedLoss(at uint32) uint64 { return uint64(at) + 1 }

func restoredLoss(saved uint64) uint32 { return uint32(saved - 1) }
