package testdelivery

import (
	"slices"
	"time"
)

// Rollback is a time whose writes the store has lost in a restore. Its stored messages may be replaced by a gap.
type Rollback struct{ From, To time.Duration }

func (h *History) rolledBack(m *Message) bool {
	return m.Stored && slices.ContainsFunc(h.Rollbacks, func(r Rollback) bool { return r.From <= m.Answered && m.Sent <= r.To })
}
