package tlsconn

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/knob"
)

func TestHandshakesAreSkippedOnlyUnderOverload(t *testing.T) {
	f := func(behind int, waited time.Duration, gone bool, rate string, want error) {
		t.Helper()
		r, conns := knob.NewRegistry(), &Conns{}
		conns.Server = &Server{Knobs: NewKnobs(r), backlog: newBacklog()}
		if _, err := r.Set("tls.handshake_rate_max", rate, "test", ""); err != nil {
			t.Fatal(err)
		}
		backlog := conns.Server.backlog
		for range behind {
			backlog.Join(0)
		}
		var got error
		now := int64(time.Hour)
		for range 100 { // for a second
			now += int64(10 * time.Millisecond)
			h := &handshake{conns: conns, began: now, entry: backlog.Join(now - int64(waited)), gone: gone}
			got = h.reasonToSkip()
		}
		if got != want {
			t.Errorf("got %v, want %v", got, want)
		}
		if refuses := conns.Refuses(-1, now); refuses != (want != nil && !gone) || refuses != (conns.totals.Failed[failedBusy] == 1) {
			t.Errorf("a new socket: refused %v, counted %d", refuses, conns.totals.Failed[failedBusy])
		}
	}
	f(1000, time.Second, false, "0", nil)
	f(1000, 3*time.Second, false, "0", errOverloaded)
	f(1000, 3*time.Second, false, "100", nil)
	f(1000, 0, true, "100", errOverloaded)
	f(10, time.Minute, true, "0", nil)
}
