package storelife

import "cmp"

// Label identifies a store directory, and accounts for its writes; see keeperapi.Replica. Times are ns since 1970.
type Label struct {
	Dir    string `json:"dir"`
	Writes uint64 `json:"writes"`
	Node   string `json:"node"` // the last that used it
	// Unchecked is the time since which a single store has served without the keepers' check, or 0.
	Unchecked int64 `json:"unchecked,omitempty"`
	// Uncounted is the time after which the directory may have messages that Writes does not count, or 0.
	Uncounted int64 `json:"uncounted,omitempty"`
	// Retired says that the directory was replaced, and that clients have had a gap for all that it has confirmed.
	Retired bool `json:"retired,omitempty"`
}

// Opened returns the label that must be on the disk before the directory takes a write. checked says that the keepers
// have seen this run of the node.
func (l Label) Opened(now int64, copies int, checked bool) Label {
	l.Retired = false
	l.Uncounted = cmp.Or(l.Uncounted, now)
	if copies == 1 && !checked {
		l.Unchecked = cmp.Or(l.Unchecked, now)
	}
	return l
}

// Counted returns the label that makes all earlier copies of the directory outdated.
func (l Label) Counted(now int64) Label {
	l.Writes++
	l.Unchecked = 0
	l.Uncounted = now
	return l
}

// unknownSince returns the time after which the keepers may not know of a write, or 0. Release 0.5.0 drops Uncounted.
func (l Label) unknownSince() int64 {
	return min(cmp.Or(l.Uncounted, l.Unchecked), cmp.Or(l.Unchecked, l.Uncounted))
}
