package publish

import (
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
)

// fakeFleet takes as many messages as it has room for.
type fakeFleet struct {
	room int
	got  []routing.Message
}

func (*fakeFleet) Any() bool                    { return true }
func (*fakeFleet) Idle() bool                   { return true }
func (*fakeFleet) Attend([]router.Arrival) bool { return true }

func (f *fakeFleet) Publish(_ routing.Publisher, m []routing.Message) int {
	n := min(len(m), f.room)
	f.room -= n
	for i := range m[:n] {
		p := m[i]
		p.Body = slices.Clone(p.Body)
		f.got = append(f.got, p)
	}
	return n
}

// What one node passes on is published by another as if it had come there.
func TestRelay(t *testing.T) {
	to := newRig(t)
	f := func(body, tail string, o routing.Result, want routing.Counts) {
		t.Helper()
		from, other := newRig(t), &fakeFleet{room: 1}
		from.Publisher.Fleet = other
		b := from.newBatch()
		if err := ParseSend([]byte(body), &b.send); err != nil {
			t.Fatal(err)
		}
		r := from.Receipts.Open()
		defer r.Close()
		b.begin(r)
		from.acquire()
		b.add(&b.send)
		b.post(0)
		from.release()
		if len(other.got) != 1 || r.Counts().Pending != 1 {
			t.Fatalf("%s: %d passed on, %+v", body, len(other.got), r.Counts())
		}
		before := len(to.loops.seen())
		var got *routing.Counts
		var found []routing.Result
		relay := to.NewRelay()
		relay.Begin()
		defer relay.End()
		relay.Deliver([][]byte{other.got[0].Body}, routing.Source{}, func(r []routing.Result, c *routing.Counts) { found, got = r, c })
		if got == nil || *got != want || len(found) != 1 || found[0] != o {
			t.Errorf("%s: found %v, %+v; want %v, %+v", body, found, got, o, want)
		}
		for _, line := range to.loops.seen()[before:] {
			if line[len(line)-len(tail):] != tail {
				t.Errorf("%s: %s, want %s", body, line, tail)
			}
		}
		from.NewRelay().Finished(r.ID(), found, got)
		if c := r.Counts(); c.Pending != 0 || c.Delivered != want[push.DropNone] || (c.Absent == 1) != (o == 0) {
			t.Errorf("answered, and pending: %+v", c)
		}
	}
	f(`{"user":"bob","id":"\u0031","data":{"a":`+"\n"+`1},"ttl":"3s","class":"volatile","key":"k"}`, `"id":"\u0031","user":"bob","data":{"a": 1}}`, routing.Routed, routing.Counts{push.DropNone: 1})
	f(`{"user":"bob","id":"1","data":2}`, "", routing.Routed, routing.Counts{push.DropDuplicate: 1})
	f(`{"user":"eve","data":2}`, "", 0, routing.Counts{})
	f(`{"group":"nobody's","data":2}`, "", 0, routing.Counts{})
	f(`{"data":2}`, `"data":2}`, routing.Routed, routing.Counts{push.DropNone: 10})
	if c := to.Snapshot(); c.Published != 0 || c.Absent != 0 {
		t.Errorf("counted twice in the fleet: %+v", c)
	}
	if it := to.loops.items[0]; to.Messages.Meta(it.Msg).Class != push.ClassVolatile {
		t.Error("the class is lost")
	}
}

// A message whose owner cannot take it is dropped for all its receivers, and counted.
func TestOtherNodesAreFull(t *testing.T) {
	r := newRig(t)
	other := &fakeFleet{}
	r.Publisher.Fleet = other
	b := r.newBatch()
	rcpt := r.Receipts.Open()
	defer rcpt.Close()
	b.begin(rcpt)
	r.acquire()
	defer r.release()
	for _, body := range []string{`{"user":"ann","data":1}`, `{"user":"eve","data":1}`} {
		if err := ParseSend([]byte(body), &b.send); err != nil {
			t.Fatal(err)
		}
		b.add(&b.send)
	}
	b.post(time.Millisecond)
	if c := rcpt.Counts(); c.Delivered != 0 || c.Dropped[push.DropLinkFull] != 2 || c.Pending != 0 || c.Absent != 0 {
		t.Errorf("%+v", c)
	}
}

func FuzzRelay(f *testing.F) {
	r := newRig(f)
	r.loops.quiet = true
	relay := r.NewRelay()
	f.Add([]byte("\x82\x01\x03bob\xb2\x01\x011"))
	f.Add([]byte("\x82\x01\x02\\u\xb2\x01\x011"))
	f.Fuzz(func(t *testing.T, body []byte) {
		relay.Begin()
		defer relay.End()
		if relay.Deliver([][]byte{body, body}, routing.Source{}, func([]routing.Result, *routing.Counts) {}); len(relay.results) != 2 {
			t.Errorf("%d outcomes for two messages", len(relay.results))
		}
	})
}

func (*fakeFleet) Announce(_, _ []string, _ func(bool)) bool { return false }
