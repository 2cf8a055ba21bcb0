package watch

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/keeper/state"
)

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestHub(t *testing.T) {
	h := &Hub{}
	_, any := h.Any()
	_, values := h.Values()
	h.Moved(1, 0, 0) // a node has joined
	if !closed(any) || closed(values) {
		t.Errorf("a node that joins wakes: any %t, values %t", closed(any), closed(values))
	}
	at, again := h.Any()
	if at != 1 || closed(again) {
		t.Error("the next wait is over already")
	}
	h.Moved(2, 2, 0)
	if !closed(again) || !closed(values) {
		t.Error("a value wakes both")
	}
	_, tokens := h.Tokens()
	if h.Moved(3, 2, 3); !closed(tokens) {
		t.Error("a token does not wake")
	}
	h.Moved(1, 1, 0) // restored from an older snapshot
	if at, _ := h.Values(); at != 1 {
		t.Errorf("after a restore at r%d", at)
	}
}

func TestFeed(t *testing.T) {
	s := state.New()
	m := (&Hub{}).Machine(s)
	apply := func(c state.Command) {
		t.Helper()
		c.At = 1
		b, err := state.Encode(c)
		if err != nil {
			t.Fatal(err)
		}
		m.Apply(0, b)
	}
	schema := keeperapi.Schema{{Name: "a.b", Type: "int", Default: "1", Min: "0", Max: "9999"}}
	apply(state.Command{Op: state.OpJoin, Body: keeperapi.Join{ID: "gw", Schema: schema.Hash(), Definition: schema, LeaseMS: 1000}})
	set := func(v int) {
		apply(state.Command{Op: state.OpTxn, Body: keeperapi.Txn{Changes: []keeperapi.Assign{{Knob: "a.b", Scope: keeperapi.Fleet, Value: fmt.Sprint(v)}}}})
	}
	set(1)
	f := NewFeed(s, 0)
	if w := f.Next(5); w == nil || !w.Snapshot || w.Position != 2 || w.NowMS != 5 || w.Values[keeperapi.Fleet]["a.b"].Value != "1" {
		t.Fatalf("first %+v", w)
	}
	if w := f.Next(5); w != nil {
		t.Errorf("nothing new, yet %+v", w)
	}
	set(2)
	set(3)
	if w := f.Next(5); w == nil || w.Snapshot || len(w.Events) != 2 || w.Position != 4 {
		t.Errorf("then %+v", w)
	}
	apply(state.Command{Op: state.OpLimits, Body: func() keeperapi.Limits { l := keeperapi.DefaultLimits(); l.Events = 2; return l }()})
	late := NewFeed(s, 2)
	for i := range 5 {
		set(10 + i)
	}
	if w := late.Next(5); w == nil || !w.Snapshot || w.Position != s.Revision() {
		t.Errorf("behind what is remembered: %+v", w)
	}
	if w := NewFeed(s, s.Revision()+100).Next(5); w == nil || !w.Snapshot {
		t.Errorf("from a future that was lost: %+v", w)
	}
}

// TestShow: what the disk holds is seen only until the log goes on, and is in no
// snapshot.
func TestShow(t *testing.T) {
	f := func(what string, goOn func(*Machine)) {
		t.Helper()
		s, disk := state.New(), state.New()
		limits := state.Command{Op: state.OpLimits, At: 1, Body: keeperapi.DefaultLimits()}
		b, err := state.Encode(limits)
		if err != nil {
			t.Fatal(err)
		}
		disk.Apply(1, b)
		m := (&Hub{}).Machine(s)
		m.Show(disk)
		if s.Revision() != 1 {
			t.Errorf("%s: r%d is shown", what, s.Revision())
		}
		goOn(m)
		if s.Revision() != 0 {
			t.Errorf("after %s: r%d", what, s.Revision())
		}
		m.Show(disk)
		if s.Revision() != 0 {
			t.Errorf("after %s: shown again", what)
		}
	}
	f("a leader", (*Machine).Follow)
	f("a command", func(m *Machine) { m.Apply(1, []byte("{}")) })
	f("a snapshot", func(m *Machine) {
		if b, err := m.Snapshot()(); err != nil || state.New().Restore(b) != nil || !strings.Contains(string(b), `"revision":0`) {
			t.Errorf("%s, %v", b, err)
		}
	})
}
