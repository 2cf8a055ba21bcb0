package broker

import (
	"math"
	"strconv"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/metrics/decay"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
)

// rates follow the totals of a Broker, under its mutex.
type rates struct {
	published, dropped           decay.Rate
	publishedTotal, droppedTotal uint64 // that the rates have counted
}

// Rates returns, per second over 1, 10 and 100 s, the messages published and those
// dropped before they reached a loop. Duplicates are no loss, and are left out.
func (p *Broker) Rates() (published, dropped [3]float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := reactor.MS(p.Clock())
	p.rates.update(now, &p.total)
	return p.rates.published.Read(now), p.rates.dropped.Read(now)
}

func (r *rates) update(now uint32, c *Counts) {
	r.published.Spread(now, c.Published-r.publishedTotal)
	r.dropped.Spread(now, c.lost()-r.droppedTotal)
	r.startAt(c)
}

// startAt takes the totals as counted.
func (r *rates) startAt(c *Counts) { r.publishedTotal, r.droppedTotal = c.Published, c.lost() }

func (c *Counts) lost() (n uint64) {
	for reason, v := range c.Dropped {
		if push.DropReason(reason) != push.DropDuplicate {
			n += v
		}
	}
	return n
}

// each presents the state of the rates as named numbers, which f may change.
func (r *rates) each(f func(name string, v *uint64)) {
	for name, rate := range map[string]*decay.Rate{"rate.published.": &r.published, "rate.dropped.": &r.dropped} {
		for i := range rate.S {
			bits := math.Float64bits(rate.S[i])
			f(name+strconv.Itoa(i), &bits)
			rate.S[i] = math.Float64frombits(bits)
		}
		at := uint64(rate.At)
		f(name+"at", &at)
		rate.At = uint32(at)
	}
}
