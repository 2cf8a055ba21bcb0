package replay

// Record is a handover.KindRing record that carries a buffer to the next process.
//
//handover:record
type Record struct {
	User       []byte        `handover:"1"`
	pos        uint32        `handover:"2"`
	base       uint32        `handover:"3"`
	usedAt     uint32        `handover:"4"`
	idleAt     uint32        `handover:"5"`
	messages   []uint64      `handover:"6"`  // the names of the messages
	entries    []uint64      `handover:"13"` // replaces messages if there are holes (0) or segments, which old builds cannot read
	extra      uint32        `handover:"14"`
	leftAt     uint32        `handover:"15"`
	polled     uint64        `handover:"16"`
	arrival    arrival       `handover:"17,omitempty"`
	incomplete bool          `handover:"19"`
	aliases    []aliasRecord `handover:"12"`
	ids        []uint64      `handover:"7"`
	skews      []uint64      `handover:"21"` // see Buffer.skews
}

// snapshotRecord is a handover.KindRing record that carries a buffer to another node.
//
//handover:record
type snapshotRecord struct {
	user       string        `handover:"1"`
	pos        uint32        `handover:"2"`
	idleAt     uint32        `handover:"5"`
	messages   []uint64      `handover:"6"` // the names of the messages; 0 is none
	ids        []uint64      `handover:"7"`
	earlier    []uint64      `handover:"18"` // see Snapshot
	epoch      string        `handover:"8"`
	clock      uint32        `handover:"9"`           // of the writer
	sentAt     []uint64      `handover:"10,repeated"` // plus 1; the latest counts
	lostAt     uint64        `handover:"20"`          // see savedLoss
	connected  bool          `handover:"11"`
	incomplete bool          `handover:"19"`
	aliases    []aliasRecord `handover:"12"`
	skews      []uint64      `handover:"21"` // see Buffer.skews
	held       bool          `handover:"22"`
}

//handover:record
type aliasRecord struct {
	epoch   string       `handover:"1"`
	numbers aliasNumbers `handover:"2"`
	lostAt  uint64       `handover:"3"` // see savedLoss
	skews   []uint64     `handover:"4"`
}

//handover:list
type aliasNumbers struct {
	first, last, shift, since, sentAt uint32
}

func saveAliases(all []alias) (saved []aliasRecord) {
	for _, a := range all {
		saved = append(saved, aliasRecord{a.epoch, aliasNumbers{a.first, a.last, a.shift, a.since, a.sentAt}, savedLoss(a.lostAt), a.skews})
	}
	return saved
}

func (r aliasRecord) alias() alias {
	n := r.numbers
	return alias{r.epoch, n.first, n.last, n.shift, n.since, n.sentAt, restoredLoss(r.lostAt), r.skews}
}

// savedLoss encodes the time of the last gap for all clients, as the records of every node have it.
func savedLoss(at uint32) uint64 { return uint64(at) + 1 }

func restoredLoss(saved uint64) uint32 { return uint32(saved - 1) }
