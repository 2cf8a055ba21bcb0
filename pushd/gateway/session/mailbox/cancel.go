package mailbox

import "sync/atomic"

// pendingReads has the unanswered store reads of a loop's connections, by slot.
type pendingReads map[uint32]*connReads

type connReads struct {
	count    int
	canceled atomic.Bool // see store.Ask.Canceled
}

// begin counts a read. Call end for it, unless it has been canceled.
func (p *pendingReads) begin(slot uint32) (canceled *atomic.Bool) {
	if *p == nil {
		*p = pendingReads{}
	}
	reads := (*p)[slot]
	if reads == nil {
		reads = &connReads{}
		(*p)[slot] = reads
	}
	reads.count++
	return &reads.canceled
}

func (p *pendingReads) end(slot uint32) {
	reads := (*p)[slot]
	reads.count--
	if reads.count == 0 {
		p.remove(slot)
	}
}

// cancel cancels all reads of a connection.
func (p *pendingReads) cancel(slot uint32) {
	if reads := (*p)[slot]; reads != nil {
		reads.canceled.Store(true)
		p.remove(slot)
	}
}

func (p *pendingReads) remove(slot uint32) {
	delete(*p, slot)
	if len(*p) == 0 {
		*p = nil // a map keeps the memory of a reconnect storm
	}
}
