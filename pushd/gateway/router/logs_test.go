package router

import (
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/message"
)

func h(slot uint32) push.Handle { return push.MakeHandle(0, 1, slot, 1) }

func (b *bench) login(t *testing.T, user string, slot uint32, q *Resume) Link {
	t.Helper()
	l, err := b.Login(user, h(slot), 0, q)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestPositionsOutliveTheSession(t *testing.T) {
	b := newBench(t, 100, "replay.ttl", "1s")
	defer b.close()
	l := b.login(t, "u", 1, &Resume{})
	b.publish("u", "one", 0)
	b.Drop(h(1), l)
	if hs, pos, o := b.publish("u", "two", 0); len(hs) != 0 || pos != 2 || o != message.Kept {
		t.Fatalf("to a user just gone: %v, position %d, outcome %v", hs, pos, o)
	}
	b.now += 999
	b.Expire()
	q := &Resume{}
	l = b.login(t, "u", 2, q)
	if got, ok := b.replay(q, 1); !ok || !slices.Equal(got, []string{"two"}) || !q.WasAway || q.Away != 999*time.Millisecond {
		t.Fatalf("the client gets %q, %t, after %+v", got, ok, q)
	}
	b.now += 5000
	b.Expire() // must not touch a user who is back
	if _, pos, o := b.publish("u", "three", 0); pos != 3 || o != message.Routed {
		t.Fatalf("position %d, outcome %v after coming back", pos, o)
	}
	b.Drop(h(2), l)
}

// What was published between a log and its successor is lost, and the client must learn that.
func TestPositionsOfAnEarlierLogAreUnknown(t *testing.T) {
	b := newBench(t, 100, "replay.ttl", "1s")
	defer b.close()
	l := b.login(t, "u", 1, &Resume{})
	for range 3 {
		b.publish("u", "x", 0)
	}
	b.Drop(h(1), l)
	b.pass(1000)
	if _, _, o := b.publish("u", "lost", 0); o != message.Absent {
		t.Fatalf("the outcome after replay.ttl is %v", o)
	}
	b.pass(1000)
	q := &Resume{}
	b.login(t, "u", 2, q)
	for after := range uint32(4) {
		b.publish("u", "new", 0)
		if got, ok := b.replay(q, after); ok {
			t.Errorf("the position %d replays %q", after, got)
		}
	}
}

func TestUserWithAnAbsentClientKeepsOldMessages(t *testing.T) {
	for _, secondClient := range []bool{false, true} {
		b, q := newBench(t, 100), &Resume{}
		b.login(t, "u", 1, q)
		if secondClient {
			b.Drop(h(2), b.login(t, "u", 2, &Resume{}))
		}
		b.publish("u", "old", 0)
		b.pass(60_000)
		q.Log.Received()
		if _, ok := b.replay(q, 0); ok != secondClient {
			t.Errorf("with a second client: %t; the message is kept: %t", secondClient, ok)
		}
		b.close()
	}
}

func TestEraseReachesIdleLogs(t *testing.T) {
	b := newBench(t, 100)
	defer b.close()
	for i, user := range []string{"shop:ann", "bob", "eve"} {
		b.Drop(h(uint32(i+1)), b.login(t, user, uint32(i+1), &Resume{}))
	}
	b.pass(60_000)
	b.Erase([]string{"bob"}, "shop:")
	if b.Logs.Users.Len() != 1 || !b.Logs.Users.Of([]byte("eve")).Exists() {
		t.Errorf("%d logs are left", b.Logs.Users.Len())
	}
}

func TestNoReplay(t *testing.T) {
	b := newBench(t, 100, "replay.messages_max", "0", "replay.ttl", "0")
	defer b.close()
	l := b.login(t, "u", 1, &Resume{})
	if _, pos, _ := b.publish("u", "x", 0); pos != 1 || b.Logs.Bytes() != 0 {
		t.Fatalf("position %d with %d bytes logged", pos, b.Logs.Bytes())
	}
	b.Drop(h(1), l)
	if c := b.Counts(); c != (Counts{}) || b.Logs.Users.Len() != 0 {
		t.Fatalf("left: %+v", c)
	}
}
