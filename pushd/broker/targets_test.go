package broker_test

import (
	"errors"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/broker/brokertest"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/message"
)

const (
	toUserBob  = `{"user":"bob","id":"e1","key":"k","data":1}`
	toGroupBob = `{"group":"bob","id":"e1","key":"k","data":2}`
)

// withGroupBob returns a broker on which the user bob and the group bob both have a connection. Its clock stands still.
func withGroupBob(t *testing.T, knobs ...string) *brokertest.Rig {
	t.Helper()
	r := brokertest.New(t, knobs...)
	r.Clock = func() int64 { return int64(time.Hour) }
	if _, err := r.Router.GroupJoin("bob", 0); err != nil {
		t.Fatal(err)
	}
	return r
}

func expectDuplicate(t *testing.T, r *brokertest.Rig, body string, want bool) {
	t.Helper()
	c, err := r.Publish(t.Context(), broker.Options{Wait: time.Minute}, parse(t, body))
	if err != nil || (c.Dropped[push.DropDuplicate] == 1) != want || (c.Delivered == 0) != want {
		t.Errorf("%s: %+v, %v; want duplicate: %v", body, c, err, want)
	}
}

func TestUserAndGroupHaveSeparateIDs(t *testing.T) {
	for _, bodies := range [][2]string{{toUserBob, toGroupBob}, {toGroupBob, toUserBob}} {
		r := withGroupBob(t)
		for _, retry := range []bool{false, true} {
			expectDuplicate(t, r, bodies[0], retry)
			expectDuplicate(t, r, bodies[1], retry)
		}
	}
}

func TestUserAndGroupHaveSeparateIDsInAFleet(t *testing.T) {
	entry, gateway := brokertest.New(t), withGroupBob(t)
	owners := &brokertest.Fleet{Room: 2}
	entry.Fleet = owners
	_, err := entry.Publish(t.Context(), broker.Options{}, parse(t, toUserBob), parse(t, toGroupBob))
	if err != nil || len(owners.Got) != 2 || owners.Got[0].ID == owners.Got[1].ID {
		t.Fatalf("the owners got %+v, %v; want two different IDs", owners.Got, err)
	}
	relay := gateway.NewRelay()
	relay.Begin()
	defer relay.End()
	for _, want := range []routing.Counts{{push.DropNone: 6}, {push.DropDuplicate: 2}} {
		var got routing.Counts
		relay.Deliver([][]byte{owners.Got[0].Body, owners.Got[1].Body}, routing.Source{}, func(_ []message.Outcome, c *routing.Counts, _ []routing.Counts) { got = *c })
		if got != want {
			t.Errorf("the gateway counts %v, want %v", got, want)
		}
	}
}

func TestUserAndGroupHaveSeparateCoalescingKeys(t *testing.T) {
	r := withGroupBob(t, "dedup.window", "0s")
	r.FakeLoops.Hold = true
	defer r.FakeLoops.ReleaseHeld()
	_, err := r.Publish(t.Context(), broker.Options{}, parse(t, toUserBob), parse(t, toGroupBob), parse(t, toGroupBob))
	if err != nil || len(r.FakeLoops.Held) != 3 {
		t.Fatalf("%d messages are queued, %v", len(r.FakeLoops.Held), err)
	}
	key := func(i int) uint32 { return r.Messages.Meta(r.FakeLoops.Held[i].Msg).Key }
	if key(0) == key(1) || key(1) != key(2) {
		t.Errorf("the user has the key %x, the group %x and %x", key(0), key(1), key(2))
	}
}

func TestUpgradeKeepsTheTargetOfAnID(t *testing.T) {
	for _, entries := range []string{"131072", "1024"} {
		old, next := withGroupBob(t), withGroupBob(t, "dedup.entries_max", entries)
		expectDuplicate(t, old, toGroupBob, false)
		out, in, err := handover.Pair()
		if err != nil {
			t.Fatal(err)
		}
		defer in.Close()
		err = errors.Join(old.HandOver(out), out.Flush())
		out.Close()
		for err == nil {
			kind, record, closed := in.Next()
			if closed != nil {
				break
			}
			err = next.TakeOver(kind, record)
		}
		if err != nil {
			t.Fatal(err)
		}
		expectDuplicate(t, next, toGroupBob, true)
		expectDuplicate(t, next, toUserBob, false)
	}
}
