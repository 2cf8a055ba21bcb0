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
		conns.Server = &Server{Knobs: NewKnobs(r), gate: &gate{line: make([]*handshake, behind)}}
		if _, err := r.Set("tls.handshake_rate_max", rate, "test", ""); err != nil {
			t.Fatal(err)
		}
		h := &handshake{conns: conns, began: int64(waited), gone: gone}
		if got := h.reasonToSkip(); got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	}
	f(1000, time.Second, false, "0", nil)
	f(1000, 3*time.Second, false, "0", errOverloaded)
	f(1000, 3*time.Second, false, "100", nil)
	f(1000, 0, true, "100", errOverloaded)
	f(10, time.Minute, true, "0", nil)
}
