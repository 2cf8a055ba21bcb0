package store

import (
	"math"
	"strconv"
)

// Page selects a part of a history. The zero value is the oldest page of the usual size.
type Page struct {
	After    uint64
	HasAfter bool   // After was given, even if it is 0
	Before   uint64 // 0 if it was not given
	Count    int    // likewise
	Changes  bool   // see Ask
}

// Ask returns the Look for a page. Without After, a count or an upper bound selects the newest messages.
func (p Page) Ask(group bool, name string) Ask {
	a := Ask{To: name, Group: group, After: p.After, Before: p.Before, Count: p.Count, Changes: p.Changes}
	a.Newest = !p.HasAfter && !p.Changes && (p.Before != 0 || p.Count != 0)
	if a.Newest && a.Before == 0 {
		a.Before = math.MaxUint64
	}
	return a
}

// AppendEntry appends the message as an entry of a page, which is a JSON object.
func (m *Message) AppendEntry(dst []byte) []byte {
	dst = append(strconv.AppendUint(append(dst, `{"seq":`...), m.Seq, 10), ',')
	switch kind := KindOf(m.Data); {
	case kind == KindEdit:
		dst = append(strconv.AppendInt(append(dst, `"edited":`...), m.Time, 10), ',')
	case kind == KindMessage && m.Time != 0:
		dst = append(strconv.AppendInt(append(dst, `"time":`...), m.Time, 10), ',')
	}
	return append(dst, m.Data...)
}
