package admission

import (
	"math/rand/v2"
	"time"
)

const (
	// returnSeconds is the longest delay. It equals the default of replay.ttl, after which a client would get a gap.
	returnSeconds = 60
	// overbooking lets a few more clients return than the loop serves, so that it never waits for them.
	overbooking = 1.1
	// returnRateMin keeps one bad measurement from sending all clients away for the longest delay.
	returnRateMin = 20
)

// returns counts the refused clients by the second in which they are to return.
type returns struct {
	bySecond [returnSeconds]int32 // a ring
	second   int64                // the current one; bySecond has the seconds after it
}

func (r *returns) at(second int64) *int32 { return &r.bySecond[second%returnSeconds] }

// advance forgets the clients whose second has begun.
func (r *returns) advance(now int64) {
	second := now / int64(time.Second)
	for r.second = max(r.second, second-returnSeconds); r.second < second; {
		r.second++
		*r.at(r.second) = 0
	}
}

// reserve books the first second in which the loop has time for another login. If there is none, the client returns at
// a random time, and may be refused again.
func (r *returns) reserve(now int64, queued int, perSecond float64) (delay time.Duration, booked bool) {
	r.advance(now)
	capacity := int32(max(perSecond, returnRateMin) * overbooking)
	ahead := min(max(2, int64(queued)/int64(capacity)), returnSeconds) // when the queue has nearly been served
	for ahead < returnSeconds && *r.at(r.second + ahead) >= capacity {
		ahead++
	}
	if booked = ahead < returnSeconds; !booked {
		ahead = returnSeconds/6 + rand.Int64N(returnSeconds*5/6)
	}
	*r.at(r.second + ahead)++
	return time.Duration((r.second+ahead)*int64(time.Second)-now) + rand.N(time.Second), booked
}

func (r *returns) pending(now int64) (clients int64) {
	r.advance(now)
	for _, n := range r.bySecond {
		clients += int64(n)
	}
	return clients
}
