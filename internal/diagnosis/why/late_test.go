package why

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// What nodes said of themselves in 4 s, each with 10 fast clients that got 20
// messages a second.
var (
	// On one processor with six others that come first.
	starvedLoop = pushdapi.WatchedLoop{LateMean: 0.0085, Late: pushdapi.Quantiles{P50: 0.0038, P99: 0.077},
		Turn: pushdapi.Quantiles{P99: 0.00014}, Turns: 1556, TurnSeconds: 0.025}
	starved = pushdapi.WatchedProcess{Cores: 1, CPUSeconds: 0.10, RunQueueSeconds: 6.31, StandstillSeconds: 0.13}

	// Four goroutines that allocate all the time, at gc.percent 10.
	collectingLoop = pushdapi.WatchedLoop{LateMean: 0.0097, Late: pushdapi.Quantiles{P50: 0.0047, P99: 0.045},
		Turn: pushdapi.Quantiles{P99: 0.0145}, Turns: 645, TurnSeconds: 0.386}
	collecting = pushdapi.WatchedProcess{Cores: 2, CPUSeconds: 3.70, RunQueueSeconds: 11.38, GCCycles: 315, GCShare: 0.65,
		GCAssist: 0.20, GCPauseSeconds: 0.46, GCPauseMax: 0.015, LockWaitSeconds: 1.58}

	// Two that compute on both processors: the scheduler lets a node go first
	// that wants little.
	besideLoop = pushdapi.WatchedLoop{LateMean: 0.0037, Late: pushdapi.Quantiles{P50: 0.0006, P99: 0.070},
		Turn: pushdapi.Quantiles{P99: 0.0006}, Turns: 889, TurnSeconds: 0.066}
	beside = pushdapi.WatchedProcess{Cores: 2, CPUSeconds: 0.27, RunQueueSeconds: 2.10, GCCycles: 1, GCShare: 0.02}
)

func TestJustLate(t *testing.T) {
	f := func(name string, l pushdapi.WatchedLoop, p pushdapi.WatchedProcess, also func(*pushdapi.Watched), kind Kind, cause string) {
		t.Helper()
		v := Judge(seen(func(w *pushdapi.Watched) {
			w.OverSeconds, w.Loop, w.Process = 4, l, p
			also(w)
		}))
		if v.Kind != kind || v.Cause != cause {
			t.Errorf("%s: %s %s (held %.2f), want %s %s\n%s", name, v.Kind, v.Cause, v.Held, kind, cause, v.Sentence)
		}
	}
	alone := func(*pushdapi.Watched) {}
	f("starved of CPU", starvedLoop, starved, alone, Node, CPU)
	f("collector", collectingLoop, collecting, alone, Node, Collector)
	f("without a reason", starvedLoop, calm().Process, alone, Healthy, "")
	f("on a busy machine", besideLoop, beside, alone, Healthy, "")

	// The collector's part of next to nothing neither hides that, nor is the cause.
	for _, cycles := range []uint64{2, 8} {
		f("starved, with some garbage", starvedLoop, starved, func(w *pushdapi.Watched) {
			w.Loop.LateMean, w.Loop.Late = 0.0059, pushdapi.Quantiles{P50: 0.0032, P99: 0.046}
			w.Process.GCCycles, w.Process.GCShare = cycles, 0.23
		}, Node, CPU)
	}

	// What waits has not waited for long enough to clear the node by itself.
	slow := func(w *pushdapi.Watched) {
		clientSlow(w, 0.95, 6000)
		w.Queue.OldestSeconds = 0.3
	}
	f("slow reader, starved node", starvedLoop, starved, slow, Client, Slow)
	f("slow reader, collecting node", collectingLoop, collecting, slow, Client, Slow)
	lossy := func(w *pushdapi.Watched) { w.Socket.Resent = 12 }
	f("lossy link, starved node", starvedLoop, starved, lossy, Network, Loss)
	f("lossy link, collecting node", collectingLoop, collecting, lossy, Network, Loss)
}
