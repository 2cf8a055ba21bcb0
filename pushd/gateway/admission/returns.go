package admission

import (
	"math/rand/v2"
	"time"
)

const (
	// returnSeconds is the longest delay. The protocol promises at most a minute.
	returnSeconds = 60
	// firstDelayMax is the longest delay at the start of a storm, which then grows by a second each second. A loop is
	// slowest at the start, and a second refusal costs less than a minute in which the loop waits for its clients.
	firstDelayMax = 20 * time.Second
	// overbooking lets clients return faster than the loop has served them. The queue absorbs an excess, while an idle
	// loop prolongs the storm.
	overbooking = 1.5
	// returnRateMin keeps a stall from sending all clients away for the longest delay.
	returnRateMin = 20
)

// returns spaces the refused clients, and counts them by the second in which they are to return.
type returns struct {
	began    int64                    // the time of the storm's first refusal
	last     int64                    // the latest time that was reserved
	bySecond [returnSeconds + 1]int32 // a ring
	total    int64                    // of bySecond
	second   int64                    // the current one; bySecond has the seconds after it
}

func (r *returns) at(second int64) *int32 { return &r.bySecond[second%int64(len(r.bySecond))] }

// reserve returns the delay until the next free time, or a random one if all times are taken.
func (r *returns) reserve(now int64, loginsPerSecond float64) time.Duration {
	if r.pending(now) == 0 {
		r.began = now
	}
	longest := min(firstDelayMax+time.Duration(now-r.began), returnSeconds*time.Second)
	spacing := time.Duration(float64(time.Second) / (max(loginsPerSecond, returnRateMin) * overbooking))
	delay := max(time.Duration(r.last-now), time.Second) + spacing
	if delay < longest {
		r.last = now + int64(delay)
	} else {
		delay = longest/4 + rand.N(longest-longest/4)
	}
	*r.at((now + int64(delay)) / int64(time.Second))++
	r.total++
	return delay
}

// pending counts the clients whose second has not begun.
func (r *returns) pending(now int64) int64 {
	second := now / int64(time.Second)
	for r.second = max(r.second, second-int64(len(r.bySecond))); r.second < second; {
		r.second++
		r.total -= int64(*r.at(r.second))
		*r.at(r.second) = 0
	}
	return r.total
}
