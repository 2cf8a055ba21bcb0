package health

import (
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

func TestChangesOfTraffic(t *testing.T) {
	type counts struct{ published, delivered, absent, duplicate, refused uint64 }
	f := func(steadySeconds, changedSeconds int, changed counts, want string) {
		t.Helper()
		var m Monitor
		var s *stats
		for second := range steadySeconds + changedSeconds {
			steady, after := 100*uint64(min(second, steadySeconds)), uint64(max(0, second-steadySeconds))
			s = &stats{State: "serving", At: noon().Add(time.Duration(second) * time.Second)}
			s.Totals = pushdapi.Totals{Published: steady + after*changed.published, Delivered: steady + after*changed.delivered, Absent: after * changed.absent}
			s.DroppedBy = map[string]uint64{"duplicate": after * changed.duplicate}
			s.APIRefusals = []pushdapi.TrafficRow{{Name: "shop", Code: "scope", Total: after * changed.refused}}
			m.Check(s)
		}
		if (want == "") != (len(s.Problems) == 0) || want != "" && !strings.Contains(s.Problems[0].Message, want) || !s.Ready() {
			t.Errorf("got %+v, want %q", s.Problems, want)
		}
	}
	f(705, 30, counts{}, "no messages")
	f(705, 30, counts{published: 100, absent: 99}, "absent users")
	f(705, 30, counts{published: 100, duplicate: 100}, "duplicates")
	f(705, 30, counts{delivered: 100}, "") // the publisher has moved
	f(705, 10, counts{}, "")
	f(705, 700, counts{}, "")
	f(120, 30, counts{}, "") // a batch has ended
	f(65, 30, counts{refused: 100}, `"scope", for the token shop`)
	f(65, 60, counts{published: 98, refused: 2}, "")
}
