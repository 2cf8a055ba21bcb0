package surplus

import (
	"cmp"
	"slices"
)

// Expired collects the messages that are older than their subject's limit, in any order. It spares the newest one of
// each subject, which shows the loss to a client with an earlier position. The zero value is empty.
type Expired struct {
	newest map[string]Message
	found  List
}

// Add takes an expired message.
func (e *Expired) Add(subject string, m Message) {
	if e.newest == nil {
		e.newest = map[string]Message{}
	}
	spared, known := e.newest[subject]
	if m.Seq > spared.Seq {
		e.newest[subject], m = m, spared
	}
	if known {
		e.found = append(e.found, m)
	}
}

// Len returns the length of the result.
func (e *Expired) Len() int { return len(e.found) }

// Result returns the messages that may be deleted.
func (e *Expired) Result() List { return Union(e.found, nil) }

// Union returns the messages of two lists, each once.
func Union(a, b List) List {
	all := slices.Concat(a, b)
	slices.SortFunc(all, func(a, b Message) int { return cmp.Compare(a.Seq, b.Seq) })
	return slices.CompactFunc(all, func(a, b Message) bool { return a.Seq == b.Seq })
}
