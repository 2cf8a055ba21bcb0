package output_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws/wstest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// What a queue does at its bounds once they and the policy of a class have been
// turned: least drops, as the kernel may yet take the frame under way, and
// whether the newest message is in the queue then.
func TestQueueBoundsAndPoliciesAreTurned(t *testing.T) {
	f := func(class push.Class, bound, value, policy string, want push.DropReason, least uint64, newest bool) {
		t.Run(class.String()+" "+policy, func(t *testing.T) {
			t.Parallel()
			r := sessiontest.New(t)
			_, n := r.Stuck("u")
			r.SetKnob(bound, value)
			r.SetKnob("queue."+class.String()+".policy", policy)
			for range 6 {
				r.Send("u", `"`+sessiontest.Pad(20_000)+`"`, slab.Meta{Class: class, Key: 1})
			}
			c := r.Conns.Conn(1)
			r.Eventually("offered", func() bool { return int(c.Queue.Seq) >= n+6 || c.State() != conn.StateOpen })
			r.Do(func() {
				last := uint32(0)
				for m := r.Conns.Queues.Head(&c.Queue); m != nil; m = r.Conns.Queues.After(m) {
					last = m.Seq
				}
				if got := r.Conns.Queues.Dropped[want]; got < least || newest != (last == c.Queue.Seq) {
					t.Errorf("%d dropped as %s, want %d or more; the last in the queue is %d of %d", got, want, least, last, c.Queue.Seq)
				}
			})
		})
	}
	// The frame under way counts.
	f(push.ClassNormal, "queue.messages_max", "4", "drop-newest", push.DropOverflow, 2, false)
	f(push.ClassNormal, "queue.messages_max", "4", "coalesce", push.DropCoalesced, 5, true)
	f(push.ClassNormal, "queue.bytes_max", "64KiB", "drop-oldest", push.DropOverflow, 3, true)
	f(push.ClassVolatile, "queue.messages_max", "4", "drop-newest", push.DropOverflow, 2, false)
	f(push.ClassVolatile, "queue.messages_max", "4", "drop-oldest", push.DropOverflow, 2, true)
	f(push.ClassVolatile, "queue.messages_max", "4", "disconnect", push.DropDisconnect, 1, false)
}

func TestSlowReaderGetsNewestAndIsToldOfTheGap(t *testing.T) {
	r := sessiontest.New(t, "queue.messages_max", "10")
	c := r.WS("user=slow")
	// Larger than any socket buffer, so that the queue fills.
	const n, size = 400, 60 << 10
	big := `"` + string(make([]byte, 0)) + sessiontest.Pad(size) + `"`
	for range n {
		r.Send("slow", big, slab.Meta{})
	}
	r.Eventually("all offered", func() bool { return r.Conns.Totals.Offered == n })
	next, gaps := 1, 0
	for next <= n {
		f := c.Read()
		if f.Str("type") == "gap" {
			if f.Num("from") != next || f.Str("reason") != "overflow" || f.Num("count") != f.Num("to")-f.Num("from")+1 {
				t.Fatalf("gap %v, want from %d", f, next)
			}
			gaps += f.Num("count")
			next = f.Num("to") + 1
			continue
		}
		if f.Num("seq") != next {
			t.Fatalf("seq %d without a word about %d", f.Num("seq"), next)
		}
		next++
	}
	dropped := 0
	r.Do(func() { dropped = int(r.Conns.Queues.Dropped[push.DropOverflow]) })
	if gaps == 0 || gaps != dropped {
		t.Errorf("client was told of %d lost messages, node dropped %d", gaps, dropped)
	}
}

// story is what a client was told: a number for each message, a gap as text.
type story struct {
	got  []string
	next int
	gone uint64 // numbers told in gaps
}

// hear reads frames until it has heard of number n, and holds them to the rule
// that no number is left out.
func hear(c *sessiontest.Raw, n int) (s story) {
	c.T.Helper()
	for s.next = 1; s.next <= n; {
		b := c.Frame()
		f, err := sessiontest.ParseFrame(b.Payload)
		if err != nil || b.Op != wstest.Text {
			c.T.Fatalf("after number %d: %d %.80q", s.next-1, b.Op, b.Payload)
		}
		s.tell(c, f)
	}
	return s
}

func (s *story) tell(c *sessiontest.Raw, f sessiontest.Frame) {
	c.T.Helper()
	if f.Str("type") == "gap" {
		if f.Num("from") != s.next || f.Num("count") != f.Num("to")-f.Num("from")+1 || f.Num("count") < 1 {
			c.T.Fatalf("gap %v, want from %d", f, s.next)
		}
		s.got = append(s.got, fmt.Sprintf("%s %d-%d", f.Str("reason"), f.Num("from"), f.Num("to")))
		s.gone += uint64(f.Num("count"))
		s.next = f.Num("to") + 1
		return
	}
	if f.Num("seq") != s.next {
		c.T.Fatalf("seq %d without a word about %d", f.Num("seq"), s.next)
	}
	s.got = append(s.got, fmt.Sprint(s.next))
	s.next++
}

func TestFullQueueByPolicy(t *testing.T) {
	t.Parallel()
	f := func(policy string, metas []slab.Meta, want ...string) {
		t.Helper()
		r := sessiontest.New(t, "queue.messages_max", "4", "queue.normal.policy", policy)
		c, n := r.Stuck("u")
		for i, m := range metas {
			r.Send("u", fmt.Sprint(i), m)
		}
		last := n + len(metas)
		r.Eventually("offered", func() bool { return int(r.Conns.Totals.Offered) == last })
		s := hear(c, last)
		for i := range want { // numbers count from the first after those that fill the socket
			var a, b int
			word := ""
			if k, _ := fmt.Sscanf(want[i], "%d", &a); k == 1 {
				want[i] = fmt.Sprint(n + a)
			} else if k, _ := fmt.Sscanf(want[i], "%s %d-%d", &word, &a, &b); k == 3 {
				want[i] = fmt.Sprintf("%s %d-%d", word, n+a, n+b)
			}
		}
		if got := s.got[n:]; !slices.Equal(got, want) {
			t.Errorf("%s: client heard %v, want %v", policy, got, want)
		}
		r.Do(func() {
			var dropped uint64
			for _, d := range r.Conns.Queues.Dropped {
				dropped += d
			}
			if dropped != s.gone || uint64(r.Conns.Cols.Drops[1]) != s.gone {
				t.Errorf("%s: %d dropped, column %d, client told of %d", policy, dropped, r.Conns.Cols.Drops[1], s.gone)
			}
		})
	}
	plain := make([]slab.Meta, 6) // three fit behind the frame under way
	f("drop-oldest", plain, "overflow 1-3", "4", "5", "6")
	f("drop-newest", plain, "1", "2", "3", "overflow 4-6")
	f("coalesce", plain, "overflow 1-3", "4", "5", "6")
	key := func(k uint32) slab.Meta { return slab.Meta{Key: k} }
	f("coalesce", []slab.Meta{key(1), key(2), key(1)}, "coalesced 1-1", "2", "3")
	f("coalesce", []slab.Meta{key(1), key(1), key(1), key(1)}, "coalesced 1-3", "4")
	f("coalesce", []slab.Meta{key(1), key(2), key(3), key(2), key(1)}, "coalesced 1-2", "3", "4", "5")
	f("drop-oldest", []slab.Meta{key(1), key(1)}, "1", "2")
	past := slab.Meta{Deadline: 1} // its time ended with the first millisecond
	f("drop-oldest", []slab.Meta{{}, past, {}}, "1", "ttl 2-2", "3")
	f("drop-oldest", []slab.Meta{past, past}, "ttl 1-2")
}

func TestPolicyDisconnectClosesAsSlow(t *testing.T) {
	r := sessiontest.New(t, "queue.messages_max", "10", "queue.normal.policy", "disconnect", "close.wait", "1m")
	c, n := r.Stuck("u")
	for i := range 10 {
		r.Send("u", fmt.Sprint(i), slab.Meta{})
	}
	r.Eventually("going", func() bool { return r.Conns.Conn(1).State() == conn.StateClosing })
	if n := r.Send("u", "99", slab.Meta{}); n != 1 {
		t.Errorf("still registered with %d connections", n)
	}
	r.Eventually("gone for who sends", func() bool { return r.Conns.Totals.Dropped[push.DropGone] == 1 })
	s := hear(c, n+10)
	if want := fmt.Sprintf("closed %d-%d", n+1, n+10); s.got[len(s.got)-1] != want {
		t.Errorf("heard %v at last, want %s", s.got[len(s.got)-1], want)
	}
	c.ExpectClose(push.CloseSlow)
	c.Close()
	r.Eventually("closed", r.Closed(push.CloseSlow))
	row := r.Node.Meters.Closed.List(push.CloseSlow, 1)[0]
	// The frame under way and nine that waited; the tenth was one too many.
	if row.Queued != 10 || row.QueuedB < 9 || row.Drops != 10 || row.Delivered != uint64(n) || row.User != "u" {
		b, _ := json.Marshal(row)
		t.Errorf("closed row %s, want 10 queued, 10 drops, %d delivered", b, n)
	}
}

func TestSlowClientThatNeverReadsIsCutOff(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t, "queue.messages_max", "10", "queue.normal.policy", "disconnect", "close.wait", "100ms")
	r.Stuck("u")
	for i := range 10 {
		r.Send("u", fmt.Sprint(i), slab.Meta{})
	}
	r.Eventually("closed", r.Closed(push.CloseSlow))
	r.Eventually("nothing left", func() bool { return r.Table.Live() == 0 && r.Node.Messages.Bytes() == 0 })
}

// A message that fits no queue is told at once, though nothing else comes.
func TestOversizeForTheQueueIsTold(t *testing.T) {
	r := sessiontest.New(t, "queue.bytes_max", "1KiB")
	c := r.WS("user=u")
	r.Send("u", `"`+sessiontest.Pad(2<<10)+`"`, slab.Meta{})
	if g := c.ExpectType("gap"); g.Num("from") != 1 || g.Num("to") != 1 || g.Str("reason") != "overflow" {
		t.Errorf("told %v", g)
	}
	r.Send("u", "2", slab.Meta{})
	if f := c.ExpectData("2"); f.Num("seq") != 2 {
		t.Errorf("frame %v", f)
	}
}
