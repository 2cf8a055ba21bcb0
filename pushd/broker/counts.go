package broker

import (
	"cmp"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
)

// Counts are totals since the node started, or those of one batch. Dropped has only the drops before a message
// reached a loop; the loops count the rest.
type Counts struct {
	pushdapi.Totals

	Probes   uint64 // test messages of the watchdog and of pushctl check
	Lines    uint64 // of publish streams
	BadLines uint64 // lines and bodies without a valid message
	Dropped  [push.DropReasonCount]uint64

	Waiting    int64   // requests that wait for a budget now
	Streams    int64   // open now
	StreamBusy float64 // the highest share of time, decayed over 10 s, that an open stream spends in batches and in Await

	// ShortWindow is the age at which a message ID was forgotten, if that happened early during the last dedup.window.
	ShortWindow time.Duration
}

// refusals counts, by user, the messages that were dropped before routing and so appear in no connection
// statistics. The oldest user is evicted first.
type refusals struct {
	mu    sync.Mutex
	of    map[string]*[push.DropReasonCount]uint64
	users []string // a ring of refusalsMax entries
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
func (p *Broker) Refused(user string) map[string]uint64 {
	p.refused.mu.Lock()
	defer p.refused.mu.Unlock()
	if n := p.refused.of[user]; n != nil {
		return byReason(n)
	}
	return nil
}

// byReason omits the zero counts.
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
func (p *Broker) Snapshot() Counts {
	short := p.dedup.shortWindow(reactor.MS(p.Clock()), uint32(p.Knobs.DedupWindow.Get()/time.Millisecond))
	if p.Fleet != nil {
		short = cmp.Or(short, p.Fleet.ShortWindow())
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.total.ShortWindow = short
	p.total.Streams, p.total.StreamBusy = int64(len(p.streams)), 0
	p.total.Waiting = p.waitingRequests()
	for s := range p.streams {
		p.total.StreamBusy = max(p.total.StreamBusy, min(1, s.busy.Read(reactor.MS(p.Clock()))[1]/1e9))
	}
	return p.total
}

func (p *Broker) count(c *Counts) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := &p.total
	pushdapi.TotalCounters.Add(&t.Totals, &c.Totals)
	t.Probes += c.Probes
	t.Lines += c.Lines
	t.BadLines += c.BadLines
	for i, n := range c.Dropped {
		t.Dropped[i] += n
	}
}

// CountInvalid counts a request that held no valid message. oversize says that the reason was its size.
func (p *Broker) CountInvalid(oversize bool) { p.countInvalid(oversize, 0) }

func (p *Broker) countInvalid(oversize bool, lines uint64) {
	c := Counts{BadLines: 1, Lines: lines}
	if oversize {
		c.Dropped[push.DropOversize] = 1
	}
	p.count(&c)
}

// Result converts the counts of a receipt to the form in which publishers get them.
func Result(c receipt.Counts) pushdapi.Result {
	r := pushdapi.Result{Delivered: c.Delivered, Absent: c.Absent, Kept: c.Kept, Stored: c.Stored, Pending: c.Pending, Dropped: byReason(&c.Dropped)}
	if c.InStore == 1 { // of several it would not say whose
		r.Seq = c.Seq
	}
	return r
}
