package transit

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

const ms = time.Millisecond

// testFleet is nodes whose clocks are hours apart, on one virtual time.
type testFleet struct {
	now   time.Duration
	nodes map[string]*Meter
}

func newTestFleet(names ...string) *testFleet {
	f := &testFleet{nodes: map[string]*Meter{}}
	for i, name := range names {
		offset, peers := time.Duration(1+i*i*13)*time.Hour, map[string]string{}
		f.nodes[name] = New(name, "epoch", func() int64 { return int64(f.now + offset) })
		for _, other := range names {
			if other != name {
				peers[other] = "epoch"
			}
		}
		f.nodes[name].SetPeers(peers)
	}
	return f
}

// ask has one node measure another's clock over a link with the given delays.
func (f *testFleet) ask(from, to string, out, back time.Duration) {
	question := f.nodes[from].Question(to, true)
	f.now += out
	answer := f.nodes[to].Receive(from, question)
	f.now += back
	f.nodes[from].Receive(to, answer)
}

func (f *testFleet) arrive(at string, w Way) time.Duration {
	return f.nodes[at].Arrived(w, f.nodes[at].clock())
}

func TestAge(t *testing.T) {
	f := newTestFleet("a", "b")
	check := func(what string, took, want time.Duration) {
		t.Helper()
		w := Way{Published: f.nodes["a"].Now()}
		f.now += took
		if got := f.arrive("b", w); (got - want).Abs() > 2*time.Microsecond {
			t.Errorf("%s: the age is %s, want %s", what, got, want)
		}
	}
	check("before the clocks are compared", time.Second, 0)
	f.ask("b", "a", 200*ms, 200*ms)
	check("over a link that is slow both ways", 200*ms, 200*ms)
	f.ask("b", "a", ms, ms)
	f.now += time.Minute
	f.ask("b", "a", ms, 900*ms)
	check("over a link that has become slow one way", 900*ms, 900*ms)
	for range 10 {
		check("across the wrap of the stamps", 3*time.Hour, 3*time.Hour)
	}
	f.nodes["b"].SetPeers(map[string]string{"a": "epoch", "c": "epoch"})
	check("after another node has joined", ms, ms)
	f.nodes["b"].SetPeers(map[string]string{"a": "restarted"})
	check("from a node's previous life", ms, 0)
}

func TestDriftIsCorrected(t *testing.T) {
	f, r := newTestFleet("a", "b"), rand.New(rand.NewPCG(1, 1))
	f.nodes["a"].clock = func() int64 { return int64(time.Hour + f.now + f.now/20_000) }
	for range 2000 {
		f.now += askEvery
		f.ask("b", "a", ms+time.Duration(r.ExpFloat64()*float64(ms)), ms+time.Duration(r.ExpFloat64()*float64(5*ms)))
	}
	w := Way{Published: f.nodes["a"].Now()}
	f.now += 100 * ms
	if got := f.arrive("b", w); (got - 100*ms).Abs() > 5*ms {
		t.Errorf("the age is %s after the clocks have drifted by %s", got, f.now/20_000)
	}
}

func TestQuestionsAreRare(t *testing.T) {
	f := newTestFleet("a", "b")
	a := f.nodes["a"]
	if a.Question("b", false) == nil || a.Question("b", false) != nil || a.Question("b", true) == nil || a.Question("x", true) != nil {
		t.Error("want a first question, no second one, one for a new link, and none to a stranger")
	}
	if f.now += askEvery; a.Question("b", false) == nil {
		t.Error("no question after the interval")
	}
}

func TestDelayNamesTheSlowestStage(t *testing.T) {
	check := func(entry, owner string, took [3]time.Duration, want pushdapi.Delay) {
		t.Helper()
		f := newTestFleet("a", "b", "c")
		f.ask("c", "a", ms, ms)
		f.ask("c", "b", ms, ms)
		w := Way{Published: f.nodes[entry].Now(), Stored: want.Stage == pushdapi.StageStore}
		if f.now += took[0]; owner != "" {
			w.Sent = f.nodes[entry].Now()
			f.now += took[1]
			w.Routed = f.nodes[owner].Now()
		}
		f.now += took[2]
		want.Seconds = f.arrive("c", w).Seconds()
		if got := f.nodes["c"].Delay(); got == nil || *got != want {
			t.Errorf("%v: got %+v, want %+v", took, got, want)
		}
		if f.now += episodeGap; f.nodes["c"].Delay() != nil {
			t.Error("the delay is still reported")
		}
	}
	s := time.Second
	check("a", "b", [3]time.Duration{s, ms, ms}, pushdapi.Delay{Stage: "entry", From: "a"})
	check("a", "b", [3]time.Duration{ms, s, ms}, pushdapi.Delay{Stage: "owner", From: "a", To: "b"})
	check("a", "b", [3]time.Duration{ms, ms, s}, pushdapi.Delay{Stage: "link", From: "b", To: "c"})
	check("a", "c", [3]time.Duration{ms, s, 0}, pushdapi.Delay{Stage: "link", From: "a", To: "c"})
	check("a", "a", [3]time.Duration{ms, s, ms}, pushdapi.Delay{Stage: "entry", From: "a"})
	check("a", "", [3]time.Duration{0, 0, s}, pushdapi.Delay{Stage: "link", From: "a", To: "c"})
	check("c", "", [3]time.Duration{0, 0, s}, pushdapi.Delay{Stage: "store", From: "c"})
}

func TestDelayTellsHowLongItLasts(t *testing.T) {
	f := newTestFleet("a")
	for _, took := range []time.Duration{2 * time.Second, time.Second, time.Second, ms} {
		w := Way{Published: f.nodes["a"].Now(), Stored: true}
		f.now += took
		f.arrive("a", w)
	}
	if d := f.nodes["a"].Delay(); d.Seconds != 2 || d.ForSeconds != 2 || d.AgoSeconds != 0.001 {
		t.Errorf("%+v", d)
	}
}

func FuzzReceive(f *testing.F) {
	f.Add([]byte("T12345678"))
	f.Add([]byte("T1234567812345678"))
	f.Fuzz(func(t *testing.T, record []byte) {
		a := newTestFleet("a", "b").nodes["a"]
		if answer := a.Receive("b", record); answer != nil && a.Receive("b", answer) != nil {
			t.Error("an answer is answered")
		}
	})
}

func TestLateEventAgesAMessageButBlamesNoNode(t *testing.T) {
	f := newTestFleet("a", "b")
	f.ask("b", "a", ms, ms)
	a := f.nodes["a"]
	w := Way{Published: a.StampEvent(a.clock(), 5*time.Second), Sent: a.Now(), Routed: a.Now()}
	if age := f.arrive("b", w).Round(ms); age != 5*time.Second || f.nodes["b"].Delay() != nil {
		t.Errorf("the age is %v, with the delay %+v", age, f.nodes["b"].Delay())
	}
	f.now += 200 * ms
	f.arrive("b", w)
	if d := f.nodes["b"].Delay(); d == nil || d.Stage != pushdapi.StageLink || d.Seconds > 0.21 {
		t.Errorf("after a slow link: %+v", d)
	}
}
