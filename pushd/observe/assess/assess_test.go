package assess

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/impact"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
)

// fleet is some assessors in virtual time. Each node has 20 connections, and refuses 10 users while failing is set.
type fleet struct {
	t       *testing.T
	dir     string
	mu      sync.Mutex
	nodes   map[string]*Assessor
	stops   map[string]func()
	failing bool
	events  []string
}

func newFleet(t *testing.T, dir string, names ...string) *fleet {
	f := &fleet{t: t, dir: dir, nodes: map[string]*Assessor{}, stops: map[string]func(){}}
	for _, name := range names {
		f.start(name)
	}
	t.Cleanup(func() {
		for _, stop := range f.stops {
			stop()
		}
	})
	return f
}

func (f *fleet) others(name string) (all []*Assessor) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for other, a := range f.nodes {
		if other != name {
			all = append(all, a)
		}
	}
	return all
}

func (f *fleet) start(name string) {
	dir := filepath.Join(f.dir, name)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		f.t.Fatal(err)
	}
	a := New(Config{Node: name, Dir: dir, Log: slog.New(slog.DiscardHandler), Serving: func() bool { return true }, Grant: func(string) error { return nil },
		Stats: func() *pushdapi.Stats { return f.stats(name) },
		Note: func(e timeline.Event) {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.events = append(f.events, e.String())
		},
		Peers: func() (names []string) {
			for _, other := range f.others(name) {
				names = append(names, other.c.Node)
			}
			return names
		},
		Ask: func(_ context.Context, question string) (map[string][]byte, []string) {
			answers := map[string][]byte{}
			for _, other := range f.others(name) {
				answers[other.c.Node] = other.Answer(question)
			}
			return answers, nil
		}})
	a.Open()
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		a.Run(stop)
		a.Close()
		close(done)
	}()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.nodes[name] = a
	f.stops[name] = sync.OnceFunc(func() {
		close(stop)
		<-done
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.nodes, name)
	})
}

func (f *fleet) stats(name string) *pushdapi.Stats {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := &pushdapi.Stats{Node: name, At: time.Now(), Series: []pushdapi.Series{{SeriesKey: pushdapi.SeriesKey{Kind: "connections"}, Counts: slices.Repeat([]uint32{20}, 12)}}}
	if f.failing {
		s.Series = append(s.Series, pushdapi.Series{SeriesKey: pushdapi.SeriesKey{Kind: pushdapi.RequestCommand, Reason: "rate"},
			Counts: pushdapi.Numbers{9, 9, 9, 9, 9, 9}, Users: pushdapi.Numbers{1, 2, 3, 4, 5, 6, 7, 8, 9, 10}})
	}
	return s
}

func (f *fleet) fail(on bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.failing = on
}

// expect waits some steps, and then checks that all nodes report the same assessor and number of incidents.
func (f *fleet) expect(steps int, by string, incidents int) {
	f.t.Helper()
	<-time.After(time.Duration(steps) * impact.Step) // in virtual time
	synctest.Wait()
	all := f.others("")
	for _, a := range all {
		got := a.Impact()
		if got == nil || got.By != by || got.Nodes != len(all) || len(got.Incidents) != incidents || (a.Token() != "") != (a.c.Node == by) {
			f.t.Fatalf("%s reports %+v, want %d incidents by %s", a.c.Node, got, incidents, by)
		}
	}
}

func TestIncidentOutlivesItsAssessorAndARestart(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, dir, "b", "c", "d")
		f.expect(6, "b", 0)
		f.fail(true)
		f.expect(2, "b", 1)
		since := f.nodes["d"].Impact().Incidents[0].Since
		f.fail(false) // the users give up, and no command succeeds
		f.stops["b"]()
		f.expect(4, "c", 1)
		f.start("a") // it knows nothing, and must not take over
		f.expect(4, "c", 1)
		for _, name := range []string{"a", "c", "d"} {
			f.stops[name]()
		}
		f.start("c")
		f.start("d")
		f.expect(6, "c", 1)
		if got := f.nodes["d"].Impact().Incidents[0].Since; !got.Equal(since) {
			t.Errorf("it began at %v, and now at %v", since, got)
		}
		if ended := f.nodes["d"].Acknowledge("maria", pushdapi.Acknowledgement{Reason: "planned"}); len(ended) != 1 {
			t.Errorf("ended %v", ended)
		}
		f.expect(0, "c", 0)
		f.expect(20, "c", 0)
		if got := strings.Join(f.events, "\n"); len(f.events) != 2 || !strings.Contains(got, "incident acknowledged: commands_refused, reason: planned (by maria)") {
			t.Errorf("the timeline has\n%s", got)
		}
	})
}

func TestUnreadableFileIsReplacedUnlessItIsNewer(t *testing.T) {
	for content, kept := range map[string]bool{`{"format":1,"usual":[`: false, `{"format":2}`: true} {
		dir := t.TempDir()
		path := filepath.Join(dir, "a", FileName)
		if os.Mkdir(filepath.Dir(path), 0o700) != nil || os.WriteFile(path, []byte(content), 0o600) != nil {
			t.Fatal("cannot write the file")
		}
		synctest.Test(t, func(t *testing.T) { newFleet(t, dir, "a").expect(20, "a", 0) })
		if got, _ := os.ReadFile(path); (string(got) == content) != kept {
			t.Errorf("%s became %s", content, got)
		}
	}
}

func FuzzAnswer(f *testing.F) {
	f.Add(`{"state":{"format":1,"round":9,"usual":[{"kind":"users","count":5}],"open":[{"id":{"kind":"connect"},"awaited":[{"kind":"users"}]}]}}`)
	f.Add(`{"state":{"round":1,"open":[{"id":{"kind":"users"},"failures":[{"kind":"x","reason":"y"}],"needed":3}]}}`)
	f.Fuzz(func(t *testing.T, text string) {
		a := New(Config{Node: "a", Grant: func(string) error { return nil }, Peers: func() []string { return nil }, Note: func(timeline.Event) {},
			Serving: func() bool { return true },
			Stats:   func() *pushdapi.Stats { return new(fleet).stats("a") }})
		if a.Answer(Question+text) == nil {
			t.Error("no answer")
		}
		a.round(t.Context())
	})
}
