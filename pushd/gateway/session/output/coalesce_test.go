package output_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// turns offers messages to the connection in slot 1, each in a turn of its own
// at one and the same time, and returns the number of writes.
func turns(r *sessiontest.Rig, messages ...slab.Ref) (writes uint64) {
	t := r.Table
	before := r.Conns.Totals.Writes
	for _, m := range messages {
		t.Item(&reactor.Item{H: r.Conns.Handle(1), Msg: m})
		t.Turn()
	}
	return r.Conns.Totals.Writes - before
}

func messages(r *sessiontest.Rig, n, size int) (list []slab.Ref) {
	r.T.Helper()
	for range n {
		list = append(list, r.Message(`"`+sessiontest.Pad(size)+`"`, slab.Meta{}))
	}
	return list
}

// The same messages in fewer writes, on a connection that was open before.
func TestCoalescingSavesWrites(t *testing.T) {
	r := sessiontest.New(t)
	writes := func() uint64 { return r.Conns.Totals.Writes - r.Conns.Totals.Pings }
	c := r.WS("user=u")
	f := func(delay string, n, size int, atOnce, later uint64) {
		t.Helper()
		r.SetKnob("write.coalesce_delay", delay)
		list := messages(r, n, size)
		before := uint64(0)
		r.Do(func() {
			before = writes()
			if got := turns(r, list...); got != atOnce {
				t.Errorf("delay %s: %d messages of %d bytes made %d writes at once, want %d", delay, n, size, got, atOnce)
			}
		})
		for range n {
			c.Read()
		}
		r.Do(func() {
			if got := writes() - before; got != atOnce+later {
				t.Errorf("delay %s: %d messages of %d bytes made %d writes, want %d", delay, n, size, got, atOnce+later)
			}
		})
	}
	f("0s", 10, 100, 10, 0)
	f("50ms", 10, 100, 0, 1)
	f("50ms", output.FramesPerWrite, 10, 1, 0) // a whole write does not wait
	f("50ms", output.FramesPerWrite+1, 10, 1, 1)
	f("50ms", 1, output.HoldBytes, 1, 0)
	f("50ms", 5, output.HoldBytes/4, 1, 1)
	f("1ms", 3, 100, 0, 1)
	f("0s", 3, 100, 3, 0)
}

// Control frames and goodbyes do not wait, and take along what does.
func TestWhatDoesNotWait(t *testing.T) {
	f := func(what string, do func(r *sessiontest.Rig, c *conn.Conn), want ...string) {
		t.Helper()
		r := sessiontest.New(t, "write.coalesce_delay", "50ms")
		c := r.RawWS("user=u")
		m := messages(r, 1, 0)
		r.Do(func() {
			if n := turns(r, m...); n != 0 {
				t.Errorf("%s: written before it", what)
			}
			before := r.Conns.Totals.Writes
			do(r, r.Conns.Conn(1))
			r.Table.Turn()
			if r.Conns.Totals.Writes == before {
				t.Errorf("%s waits", what)
			}
		})
		for _, w := range want {
			if f := c.Frame(); !strings.Contains(string(f.Payload), w) {
				t.Errorf("%s: frame %q, want %s", what, f.Payload, w)
			}
		}
	}
	f("a control frame", func(r *sessiontest.Rig, c *conn.Conn) { r.Out.Event(1, c, protocol.Pong{}) }, "pong", `"data"`)
	f("a goodbye", func(r *sessiontest.Rig, c *conn.Conn) { r.Out.End(1, output.Graceful, push.CloseKicked, "") }, `"data"`, "kicked")
	f("the knob at 0", func(r *sessiontest.Rig, c *conn.Conn) { r.SetKnob("write.coalesce_delay", "0s") }, `"data"`)
}

// A poll that waits is answered with all that came meanwhile.
func TestCoalescingAnswersAPollWithMore(t *testing.T) {
	f := func(delay string, want int) {
		t.Helper()
		r := sessiontest.New(t, "write.coalesce_delay", delay)
		c := r.Raw()
		c.Ask("user=u")
		r.Eventually("poll waits", r.Waiting(1))
		list := messages(r, 3, 0)
		h := push.Handle(0)
		r.Do(func() { h = r.Conns.Handle(1) })
		r.Do(func() {
			for _, m := range list {
				r.Table.Item(&reactor.Item{H: h, Msg: m})
				r.Table.Turn()
			}
		})
		if frames, _ := c.Answer(); len(frames) != want {
			t.Errorf("delay %s: the answer is %v, want %d messages", delay, frames, want)
		}
	}
	f("0s", 1)
	f("50ms", 3)
}

// What a broadcast leaves waiting comes due together, but does not hold the
// loop: each turn writes some of it, and asks for another turn.
func TestManyThatComeDueAreParted(t *testing.T) {
	r := sessiontest.New(t, "write.coalesce_delay", "50ms", "broadcast.slice", "4096")
	const n = output.ReleasesPerTurn + 50
	var clients []*sessiontest.Raw
	for i := range n {
		clients = append(clients, r.RawWS(fmt.Sprint("user=", i)))
	}
	m := messages(r, 1, 0)
	r.Do(func() {
		r.Table.Item(&reactor.Item{Kind: reactor.KindAll, Msg: m[0]})
		r.Table.Turn()
		if waits := r.Out.Held(); waits != n {
			t.Errorf("%d of %d wait", waits, n)
		}
		r.Out.AgeHeld()
		before := r.Conns.Totals.Writes
		busy := r.Table.Turn()
		if wrote := r.Conns.Totals.Writes - before; wrote != output.ReleasesPerTurn || !busy {
			t.Errorf("%d written in the first turn, busy %v", wrote, busy)
		}
		busy = r.Table.Turn()
		if wrote := r.Conns.Totals.Writes - before; wrote != n || busy {
			t.Errorf("%d written in two turns, busy %v", wrote, busy)
		}
	})
	for _, c := range clients {
		if f := c.Frame(); !strings.Contains(string(f.Payload), `"data"`) {
			t.Fatalf("frame %q", f.Payload)
		}
	}
}
