package decay

import (
	"math"
	"math/rand/v2"
	"testing"
	"unsafe"
)

func TestServiceSize(t *testing.T) {
	if size := unsafe.Sizeof(Service{}); size != 24 {
		t.Errorf("a Service has %d bytes, want 24", size)
	}
}

// The exact values weigh each event by exp(-age/τ).
func TestServiceAgreesWithTheExactSums(t *testing.T) {
	type event struct {
		at, out, lost uint32
		ageSum        float64
	}
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 1))
		var w Windows
		var s Service
		var events []event
		now := uint32(math.MaxUint32 - 50_000) // the clock wraps
		w.At = now
		for range 300 {
			now += random.Uint32N(1500)
			e := event{at: now, out: random.Uint32N(4), lost: random.Uint32N(2)}
			e.ageSum = float64(e.out) * 20 * random.Float64()
			s.Add(&w, now, e.out, e.ageSum, e.lost)
			w.Add(now, e.out, e.out, 0, 0, 0)
			events = append(events, e)
		}
		now += 700
		for i, tau := range taus {
			var ages, out, lost float64
			for _, e := range events {
				weight := math.Exp(-float64(now-e.at) / 1000 / tau)
				ages += weight * e.ageSum
				out += weight * float64(e.out)
				lost += weight * float64(e.lost) / tau
			}
			if got := float64(s.Load().Age[i]); math.Abs(got-ages/out) > 0.001*ages/out {
				t.Errorf("seed %d, %v s: the mean age is %v, want %v", seed, tau, got, ages/out)
			}
			if got := s.LostRate(&w, i, now); math.Abs(got-lost) > 0.001*lost {
				t.Errorf("seed %d, %v s: %v lost per second, want %v", seed, tau, got, lost)
			}
		}
	}
}
