package traffic

import (
	"math/rand/v2"

	"github.com/pushfleet/pushfleet/internal/metrics/decay"
)

// A ranking tracks the busiest names in a table of buckets. A new name replaces the quietest name
// of its bucket, so busy names stay however many others pass through.
type ranking [buckets][ways]tracked

const (
	buckets = 256
	ways    = 4
)

type tracked struct {
	name []byte
	counter
}

func (r *ranking) add(hash uint64, name []byte, now uint32, n int) {
	bucket := &r[hash%buckets]
	for i := range bucket {
		if string(bucket[i].name) == string(name) {
			bucket[i].add(now, n)
			return
		}
	}
	quietest, least := &bucket[0], bucket[0].rate.Read(now)[2]
	for i := 1; i < ways; i++ {
		if rate := bucket[i].rate.Read(now)[2]; rate < least {
			quietest, least = &bucket[i], rate
		}
	}
	*quietest = tracked{name: append(quietest.name[:0], name...), counter: counter{rate: decay.Rate{At: now}}}
	quietest.add(now, n)
}

// A Sampler counts the first exactMax messages of each period of 2^periodBits ns (67 ms) one by
// one, and a random one in sampleEvery of the rest.
const (
	periodBits  = 26
	exactMax    = 16
	sampleEvery = 64
)

// Sampler keeps a fast publisher from locking the meter for every message. It belongs to one goroutine.
type Sampler struct {
	period int64
	exact  int // messages counted in the period
	skip   int // messages before the next sample
}

// Weight returns how many messages the next one stands for; usually 0 at a high rate. now is in ns.
func (s *Sampler) Weight(now int64) int {
	if period := now >> periodBits; period != s.period {
		s.period, s.exact = period, 0
	}
	if s.exact < exactMax {
		s.exact++
		return 1
	}
	if s.skip > 0 {
		s.skip--
		return 0
	}
	s.skip = rand.IntN(2*sampleEvery - 1) // a fixed distance could fall into step with the publisher
	return sampleEvery
}
