package catchup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
)

func newRecord() *revocation.Record {
	r, _ := revocation.Open(revocation.Config{Knobs: revocation.NewKnobs(knob.NewRegistry())})
	return r
}

func TestCatchUp(t *testing.T) {
	full, empty := newRecord(), newRecord()
	for i := range 5000 { // one user's entries need several pages
		if err := errors.Join(full.Give(new(revocation.Tokens(fmt.Sprint(i))), 0), full.Give(new(revocation.Removal("bot", fmt.Sprintf("%200d", i))), 0)); err != nil {
			t.Fatal(err)
		}
	}
	var questions atomic.Int64
	var peers []string
	p := New(Config{Record: empty, Peers: func() []string { return peers }, Ask: func(_ context.Context, node, question string) []byte {
		if node == "older" {
			return nil
		}
		questions.Add(1)
		return New(Config{Record: full}).Answer(question)
	}})
	p.SetBehind()
	if p.CatchUp(t.Context()); !p.Behind() {
		t.Error("a node that reaches nobody has caught up")
	}
	peers = []string{"older", "full"}
	if p.CatchUp(t.Context()); p.Behind() || !slices.Equal(empty.Digests(), full.Digests()) {
		t.Error("the node has not caught up")
	}
	questions.Store(0)
	if p.CatchUp(t.Context()); questions.Load() != 1 {
		t.Errorf("equal records need %d questions", questions.Load())
	}
}

func FuzzAnswer(f *testing.F) {
	f.Add(Question + "part 1023 5")
	f.Add(Question + "digests ff")
	p := New(Config{Record: newRecord()})
	f.Fuzz(func(_ *testing.T, question string) { p.Answer(question) })
}
