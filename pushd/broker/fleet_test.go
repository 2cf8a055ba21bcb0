package broker_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/broker/brokertest"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// What one node passes on is published by another as if it had come there.
func TestRelay(t *testing.T) {
	to := brokertest.New(t)
	f := func(body, tail string, o message.Outcome, want routing.Counts) {
		t.Helper()
		from, other := brokertest.New(t), &brokertest.Fleet{Room: 1}
		from.Fleet = other
		s := openStream(t, from)
		r := s.Receipt
		s.Begin()
		s.Add(parse(t, body))
		s.End()
		if len(other.Got) != 1 || r.Counts().Pending != 1 {
			t.Fatalf("%s: %d passed on, %+v", body, len(other.Got), r.Counts())
		}
		before := len(to.FakeLoops.Seen())
		var got *routing.Counts
		var found []message.Outcome
		relay := to.NewRelay()
		relay.Begin()
		defer relay.End()
		relay.Deliver([][]byte{other.Got[0].Body}, routing.Source{}, func(r []message.Outcome, c *routing.Counts, _ []routing.Counts) { found, got = r, c })
		if got == nil || *got != want || len(found) != 1 || found[0] != o {
			t.Errorf("%s: found %v, %+v; want %v, %+v", body, found, got, o, want)
		}
		for _, line := range to.FakeLoops.Seen()[before:] {
			if line[len(line)-len(tail):] != tail {
				t.Errorf("%s: %s, want %s", body, line, tail)
			}
		}
		from.NewRelay().Finished(r.ID(), other.Got, found, got)
		if c := r.Counts(); c.Pending != 0 || c.Delivered != want[push.DropNone] || (c.Absent == 1) != (o == 0) {
			t.Errorf("answered, and pending: %+v", c)
		}
	}
	f(`{"user":"bob","id":"\u0031","data":{"a":`+"\n"+`1},"ttl":"3s","class":"volatile","key":"k"}`, `"id":"\u0031","user":"bob","data":{"a": 1}}`, message.Routed, routing.Counts{push.DropNone: 1})
	f(`{"user":"bob","id":"1","data":2}`, "", message.Routed, routing.Counts{push.DropDuplicate: 1})
	f(`{"user":"eve","data":2}`, "", 0, routing.Counts{})
	f(`{"group":"nobody's","data":2}`, "", 0, routing.Counts{})
	f(`{"data":2}`, `"data":2}`, message.Routed, routing.Counts{push.DropNone: 10})
	if c := to.Snapshot(); c.Published != 0 || c.Absent != 0 {
		t.Errorf("counted twice in the fleet: %+v", c)
	}
	if to.FakeLoops.Metas[0].Class != push.ClassVolatile {
		t.Error("the class is lost")
	}
}

// A message whose owner cannot take it is dropped for all its receivers, and counted.
func TestOtherNodesAreFull(t *testing.T) {
	r := brokertest.New(t, "publish.inbox_wait", "1ms")
	other := &brokertest.Fleet{}
	r.Fleet = other
	if c, _ := r.Publish(t.Context(), broker.Options{}, parse(t, `{"user":"ann","data":1}`), parse(t, `{"user":"eve","data":1}`)); c.Delivered != 0 || c.Dropped[push.DropLinkFull] != 2 || c.Pending != 0 || c.Absent != 0 {
		t.Errorf("%+v", c)
	}
}

func FuzzRelay(f *testing.F) {
	r := brokertest.New(f)
	r.FakeLoops.Quiet = true
	relay := r.NewRelay()
	f.Add([]byte("\x82\x01\x03bob\xb2\x01\x011"))
	f.Add([]byte("\x82\x01\x02\\u\xb2\x01\x011"))
	f.Fuzz(func(t *testing.T, body []byte) {
		relay.Begin()
		defer relay.End()
		var results []message.Outcome
		if relay.Deliver([][]byte{body, body}, routing.Source{}, func(r []message.Outcome, _ *routing.Counts, _ []routing.Counts) { results = r }); len(results) != 2 {
			t.Errorf("%d outcomes for two messages", len(results))
		}
	})
}
