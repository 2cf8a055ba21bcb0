package output_test

import (
	"io"
	"runtime"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Delivering costs the collector nothing, on any transport: alone, in bursts,
// and to a group.
func TestDeliveringAllocatesNothing(t *testing.T) {
	testsize.SkipUnderRace(t)
	f := func(p push.Proto, delay string) { deliverWithout(t, p, delay) }
	for _, p := range sessiontest.Protos[:3] {
		f(p, "0s")
	}
	f(push.ProtoWS, "1ms") // writes that wait for more
}

func deliverWithout(t *testing.T, p push.Proto, delay string) {
	r := sessiontest.New(t, "write.coalesce_delay", delay)
	c := r.Raw()
	c.Send(sessiontest.Request(p, "user=u&group=g"))
	r.Eventually("open", func() bool { return r.Conns.Totals.Open[p] == 1 })
	go func() { _, _ = io.Copy(io.Discard, c.Conn) }()
	ref := r.Message(`"`+strings.Repeat("x", 200)+`"`, slab.Meta{})
	defer r.Node.Messages.Release(ref)
	f := func(what string, items []reactor.Item, want float64) {
		t.Helper()
		const rounds = 2000
		round := func() {
			for range items {
				r.Node.Messages.Retain(ref, 1)
			}
			if r.Loop.Post(items) != len(items) {
				t.Fatal("inbox full")
			}
			for !quiet(r) {
				runtime.Gosched()
			}
		}
		for range 100 {
			round()
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range rounds {
			round()
		}
		runtime.ReadMemStats(&after)
		per := float64(after.Mallocs-before.Mallocs) / float64(rounds*len(items))
		if per > want {
			t.Errorf("%s, %s: %.3f allocations per message", p, what, per)
		}
	}
	h := push.Handle(0)
	r.Do(func() { h = r.Conns.Handle(1) })
	one := reactor.Item{H: h, Msg: ref}
	f("one by one", []reactor.Item{one}, 0.05)
	f("bursts", []reactor.Item{one, one, one, one, one, one, one, one, one, one}, 0.05)
	idx, _ := r.Node.Router.GroupLookup([]byte("g"))
	f("to a group", []reactor.Item{{Kind: reactor.KindGroup, H: push.Handle(idx), Msg: ref}}, 0.05)
}

// quiet tells that the loop has taken all that was posted; without a call on
// the loop, which would allocate.
func quiet(r *sessiontest.Rig) bool { return r.Loop.Inbox() == 0 }
