package heartbeat_test

import (
	"fmt"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
)

func TestLateTicksDoNotDoubleThePings(t *testing.T) {
	const conns, intervals, intervalMS = 118, 20, 25_000
	r := sessiontest.New(t)
	for i := range conns {
		r.RawWS(fmt.Sprint("user=u", i))
	}
	r.Do(func() {
		h, begin, before := r.Heartbeat, r.Conns.NowMS, r.Conns.Totals.Pings
		for r.Conns.NowMS-begin < intervals*intervalMS {
			r.Conns.NowMS += 150 // instead of 100
			h.Sweep()
			for s := uint32(1); s <= conns; s++ {
				if h.Pinged(s) {
					r.Out.Flush(s, r.Conns.Conn(s))
					h.Received(s)
					h.Answered(s)
				}
			}
		}
		if each := float64(r.Conns.Totals.Pings-before) / conns / intervals; each < 0.95 || each > 1.1 {
			t.Errorf("%.2f pings per connection and interval", each)
		}
		r.Conns.NowMS = begin
		for s := range uint32(conns) {
			h.Seen(s + 1)
		}
	})
}
