package admission

import (
	"math"
	"time"
)

const (
	// rateWindow is the time in which the past loses two thirds of its weight.
	rateWindow = 5 * time.Second
	// giveUpShare is the ratio of abandoned to served logins that shows impatient clients. A few users always leave.
	giveUpShare = 0.05
)

// rate measures how fast the queues are served. Only the time in which logins wait counts, because an idle loop could
// serve more than it does.
type rate struct {
	measuring                  bool // logins have waited since at
	at                         int64
	seconds, served, abandoned float64 // decayed sums
}

func (r *rate) advance(now int64) {
	elapsed := time.Duration(now - r.at).Seconds()
	weight := math.Exp(-elapsed / rateWindow.Seconds())
	r.at = now
	r.seconds *= weight
	r.served *= weight
	r.abandoned *= weight
	if r.measuring {
		r.seconds += (1 - weight) * rateWindow.Seconds()
	}
}

func (r *rate) count() {
	if r.measuring {
		r.served++
	}
}

// perSecond is 0 until logins have waited long enough to tell.
func (r *rate) perSecond() float64 {
	if r.seconds < LongWait.Seconds()/2 {
		return 0
	}
	return r.served / r.seconds
}

func (r *rate) manyGiveUp() bool { return r.abandoned > max(1, giveUpShare*r.served) }
