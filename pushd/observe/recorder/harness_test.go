package recorder

import (
	"context"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/diagnosis/record"
	"github.com/pushfleet/pushfleet/pushd/observe/figures"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// rig is a recorder of a node that a test plays.
type rig struct {
	*Recorder
	knobs    Knobs
	registry *knob.Registry
	mu       sync.Mutex
	sample   figures.Sample // what the node says
	backlog  atomic.Int64
}

// tell has the node say something else from now on.
func (g *rig) tell(f func(*figures.Sample)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f(&g.sample)
}

// gather is figures.Config.Node.
func (g *rig) gather(_ context.Context, s *figures.Sample) {
	g.tell(func(now *figures.Sample) {
		at := s.At
		s.Stats, s.Delays = now.Stats, now.Delays
		s.At = at
	})
}

func newRig(t *testing.T, edit func(*Config)) *rig {
	t.Helper()
	g := &rig{registry: knob.NewRegistry()}
	g.knobs = NewKnobs(g.registry)
	c := Config{Node: "gw-1", Version: "1.2.3", Knobs: g.knobs, Registry: g.registry, Log: slog.New(slog.DiscardHandler), busy: -1,
		Backlog: g.backlog.Load, Conns: func() int64 { return 3 },
		Show: map[string]func(context.Context) (any, error){"top.json": func(context.Context) (any, error) { return []string{"worst"}, nil }}}
	from := figures.Config{Node: g.gather}
	if os.Getenv(victimDir) == "" { // the victim has no test to clean up for it
		c.Dir = filepath.Join(t.TempDir(), "rec")
		from.Proc, from.Blocks = "../figures/testdata/proc", "../figures/testdata/block"
	}
	if edit != nil {
		edit(&c)
	}
	c.Figures = figures.New(from)
	// What other goroutines of the test binary wait for is no matter of ours.
	g.set(t, "recorder.trigger_sched", "0")
	g.set(t, "recorder.trace", "0s") // not of virtual time
	g.Recorder = New(c)
	return g
}

func (g *rig) set(t *testing.T, name, value string) {
	t.Helper()
	if _, err := g.registry.Set(name, value, "maria", "INC-311"); err != nil {
		t.Fatal(err)
	}
}

// saw is one record as names and numbers.
type saw struct {
	at     time.Time
	values map[string]int64
}

// read returns what a ring holds.
func read(t *testing.T, fsys fs.FS, ring string) (all []saw, marks []record.Mark) {
	t.Helper()
	must(t, record.Scan(fsys, record.Query{Ring: ring, To: 1 << 60}, func(it record.Item) error {
		switch {
		case it.Damage != "":
			t.Error(it.Damage)
		case it.Mark != nil:
			marks = append(marks, *it.Mark)
		default:
			s := saw{it.Record.Time(), map[string]int64{}}
			for i, f := range it.Schema.Fields {
				s.values[f.Name] = it.Record.V[i]
			}
			all = append(all, s)
		}
		return nil
	}))
	return all, marks
}

func kinds(marks []record.Mark) (k []string) {
	for _, m := range marks {
		k = append(k, m.Kind)
	}
	return k
}

func bundleIDs(all []pushdapi.RecBundle) (ids []string) {
	for _, b := range all {
		ids = append(ids, b.ID)
	}
	return ids
}

func keys(m map[string][]byte) []string { return slices.Sorted(maps.Keys(m)) }
