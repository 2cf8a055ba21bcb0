package figures

import (
	"math"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/admission"
)

func TestWaitingLoginsDecay(t *testing.T) {
	var m loginMeter
	var l *pushdapi.Logins
	for second := range 10 {
		l = m.update(time.Duration(second+1)*time.Second, admission.Backlog{Waiting: 100, Deferred: 900, Oldest: 2 * time.Second, Rate: 50})
	}
	if l.ExpectedSeconds != 20 || math.Round(l.Level.S1) != 1000 || math.Round(l.Level.S10) != 632 || math.Round(l.Level.S100) != 95 || math.Round(l.Age.S1) != 2 {
		t.Errorf("after 10 s of a storm: %+v", l)
	}
	if l = m.update(time.Hour, admission.Backlog{}); *l != (pushdapi.Logins{}) {
		t.Errorf("long after it: %+v", l)
	}
}
