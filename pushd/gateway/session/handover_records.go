package session

// listenerRecord is a KindListener record.
//
//handover:record
type listenerRecord struct {
	addr string `handover:"1"`
}

// slotRecord is a KindGone or KindRefused record.
//
//handover:record
type slotRecord struct {
	slot uint32 `handover:"1"`
}

// dueRecord is a KindDue record.
//
//handover:record
type dueRecord struct {
	slot    uint32 `handover:"1"`
	kind    uint64 `handover:"2"` // plus 1
	afterMS uint64 `handover:"3"`
}
