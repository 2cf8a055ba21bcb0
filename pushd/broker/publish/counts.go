package publish

import (
	"sync"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/broker/receipt"
)

// Counts are totals since the node started, or what one batch adds. Dropped holds only what was dropped
// before it reached a loop; the loops count the rest.
type Counts struct {
	Published uint64 // messages accepted: one per user, group or broadcast
	Lines     uint64 // of publish streams
	BadLines  uint64 // lines and bodies that were no message
	Absent    uint64 // users without a connection
	Kept      uint64 // of them, held in a replay ring
	Dropped   [push.DropReasonCount]uint64
	Streams   int64 // open now
}

// refusals are messages to users that were dropped before they were routed: the
// connection knows nothing of them. Whom it happened to first gives way.
type refusals struct {
	mu    sync.Mutex
	of    map[string]*[push.DropReasonCount]uint64
	users []string // as many as refusalsMax, used in a circle
	next  int
}

const refusalsMax = 4096

func (r *refusals) add(user []byte, why push.DropReason) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := r.of[string(user)]
	if n == nil {
		if r.of == nil {
			r.of, r.users = map[string]*[push.DropReasonCount]uint64{}, make([]string, refusalsMax)
		}
		delete(r.of, r.users[r.next])
		n, r.users[r.next] = new([push.DropReasonCount]uint64), string(user)
		r.of[r.users[r.next]] = n
		r.next = (r.next + 1) % refusalsMax
	}
	n[why]++
}

// Refused returns how many messages to a user were dropped before they were
// routed to a connection, by reason; nil if none are known.
func (p *Publisher) Refused(user string) map[string]uint64 {
	p.refused.mu.Lock()
	defer p.refused.mu.Unlock()
	if n := p.refused.of[user]; n != nil {
		return byReason(n)
	}
	return nil
}

// byReason leaves out what did not happen.
func byReason(counts *[push.DropReasonCount]uint64) (by map[string]uint64) {
	for i, n := range counts {
		if n > 0 {
			if by == nil {
				by = map[string]uint64{}
			}
			by[push.DropReason(i).String()] = n
		}
	}
	return by
}

// Snapshot returns the totals.
func (p *Publisher) Snapshot() Counts {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.total.Streams = int64(p.open)
	return p.total
}

func (p *Publisher) count(c *Counts) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := &p.total
	t.Published += c.Published
	t.Lines += c.Lines
	t.BadLines += c.BadLines
	t.Absent += c.Absent
	t.Kept += c.Kept
	for i, n := range c.Dropped {
		t.Dropped[i] += n
	}
}

// countBad counts what is no message, and the lines of a stream that it was.
func (p *Publisher) countBad(err error, lines uint64) (oversize bool) {
	c := Counts{BadLines: 1, Lines: lines}
	if oversize = codeOf(err) == push.DropOversize.String(); oversize {
		c.Dropped[push.DropOversize] = 1
	}
	p.count(&c)
	return oversize
}

// result renders a receipt.
func result(c receipt.Counts) pushdapi.Result {
	r := pushdapi.Result{Delivered: c.Delivered, Absent: c.Absent, Kept: c.Kept, Stored: c.Stored, Pending: c.Pending, Dropped: byReason(&c.Dropped)}
	if c.Stored+c.Dropped[push.DropDuplicate] == 1 { // of several it would not say whose
		r.Seq = c.Seq
	}
	return r
}
