package overload

import (
	"testing"
	"time"
)

// pipelineRun is a minute of a connection whose requests take 10 ms, and whose refusals take 10 µs.
type pipelineRun struct {
	served, refused int
	lastWait        time.Duration // the longest wait of a served request in the second half
}

// runPipeline calls arrived for the number of requests that were sent so far.
func runPipeline(arrived func(at time.Duration, answered int) int, stall time.Duration) (r pipelineRun) {
	const size, tlsOverhead = 300, 22
	var p Pipeline
	var sent []time.Duration
	origin := time.Now()
	for at := time.Duration(0); at < time.Minute; {
		answered := r.served + r.refused
		for len(sent) < arrived(at, answered) {
			sent = append(sent, at)
		}
		waiting := len(sent) - answered
		if waiting > 0 && p.Refuses(origin.Add(at), size, waiting > 1, func() int64 { return int64(waiting*size + max(0, waiting-1)*tlsOverhead) }) {
			r.refused++
			at += 10 * time.Microsecond
			continue
		}
		if waiting > 0 {
			r.served++
			if at > time.Minute/2 {
				r.lastWait = max(r.lastWait, at-sent[answered])
			}
			if r.served == 500 {
				at += stall
			}
		}
		at += 10 * time.Millisecond
	}
	return r
}

func perSecond(n float64) func(time.Duration, int) int {
	return func(at time.Duration, _ int) int { return int(n * at.Seconds()) }
}

func TestPipelinedFloodIsRefused(t *testing.T) {
	for _, rate := range []float64{150, 400, 5000} {
		if r := runPipeline(perSecond(rate), 0); r.refused == 0 || r.served < 5500 || r.lastWait > 2*time.Second {
			t.Errorf("%v requests/s: %+v", rate, r)
		}
	}
}

func TestRefusalsEndWithTheBacklog(t *testing.T) {
	if r := runPipeline(func(at time.Duration, _ int) int { return 9000 + 50*int(at/(40*time.Second)) }, 0); r.refused == 0 || r.lastWait == 0 {
		t.Errorf("the requests after a flood were not served: %+v", r)
	}
}

func TestPipelineThatKeepsUpIsNotRefused(t *testing.T) {
	f := func(name string, arrived func(time.Duration, int) int, stall time.Duration) {
		t.Helper()
		if r := runPipeline(arrived, stall); r.refused > 0 || r.served == 0 {
			t.Errorf("%s: %+v", name, r)
		}
	}
	f("below the peak", perSecond(90), 0)
	f("a stall", perSecond(50), 8*time.Second)
	f("a burst of 18 s", func(time.Duration, int) int { return 1800 }, 0)
	f("repeated bursts", func(at time.Duration, _ int) int { return 900 * int(1+at/(10*time.Second)) }, 0)
	f("400 open requests", func(_ time.Duration, answered int) int { return answered + 400 }, 0)
	f("400 open requests and a stall", func(_ time.Duration, answered int) int { return answered + 400 }, 8*time.Second)
}

func TestSmallBurstIsServedHoweverSlowly(t *testing.T) {
	const size = 100
	var p Pipeline
	now := time.Now()
	for waiting := int64(240); waiting > 0; waiting-- {
		if p.Refuses(now, size, waiting > 1, func() int64 { return waiting * size }) {
			t.Fatalf("refused with %d requests left", waiting)
		}
		now = now.Add(time.Second)
	}
}
