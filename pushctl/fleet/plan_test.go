package fleet

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

func TestLatencyOfAStartIsNoVerdict(t *testing.T) {
	f := func(p99, uptime float64, want time.Duration) {
		t.Helper()
		was := &pushdapi.Stats{Latency: pushdapi.Quantiles{P99: 0.027}}
		is := &pushdapi.Stats{Latency: pushdapi.Quantiles{P99: p99}, UptimeSeconds: uptime}
		if got := untilLatencySettles([]*pushdapi.Stats{was}, []*pushdapi.Stats{is}); got != want {
			t.Errorf("p99 %g s after %g s: waits %s, want %s", p99, uptime, got, want)
		}
	}
	f(0.129, 7.5, 13*time.Second)
	f(0.129, 20, 0)
	f(0.030, 7.5, 0)
}

func TestLatencyDuringTheRestartOfAnotherNodeIsNoVerdict(t *testing.T) {
	usual := &pushdapi.Stats{Latency: pushdapi.Quantiles{P99: 0.006}}
	first := &pushdapi.Stats{Latency: pushdapi.Quantiles{P99: 3.1}, UptimeSeconds: 85}
	last := &pushdapi.Stats{Latency: usual.Latency, UptimeSeconds: 4}
	if got := untilLatencySettles([]*pushdapi.Stats{usual, usual}, []*pushdapi.Stats{first, last}); got != 16*time.Second {
		t.Errorf("waits %s, want 16s", got)
	}
}

func TestDropsForSilentClientsDoNotStopAPlan(t *testing.T) {
	for lost, stops := range map[float64]bool{0: false, 50: true} {
		is := &pushdapi.Stats{Dropped: pushdapi.Windows{S10: 50}, Service: &pushdapi.Service{Lost: pushdapi.Windows{S10: lost}}}
		if got := worse(&pushdapi.Stats{}, is); (got != "") != stops {
			t.Errorf("with %v lost messages a second: got %q", lost, got)
		}
	}
}
