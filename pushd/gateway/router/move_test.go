package router

import (
	"fmt"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// transfer returns the snapshot that one node sends to another.
func transfer(t *testing.T, from, to *bench, request *replay.Request) (snapshot *replay.Snapshot) {
	t.Helper()
	decoder := to.NewDecoder()
	original := from.Snapshot(request)
	if original == nil {
		return nil
	}
	defer original.Release()
	original.Encode(request.Epoch, func(kind handover.Kind, record handover.Enc) {
		var err error
		snapshot, err = decoder.Take(kind, record)
		if err != nil {
			t.Fatal(err)
		}
	})
	return snapshot
}

// The new node's buffer overflows while the old node's snapshot is on its way.
func TestNoMessageIsMissingAfterTheGap(t *testing.T) {
	old, next := newFleetBench(t, "old", 100), newBench(t, 100, "replay.messages_max", "2")
	defer old.close()
	defer next.close()
	old.Drop(h(1), old.login(t, "u", 1, &replay.Resume{}))
	old.publish("u", "1", 0)
	q, request := &replay.Resume{}, &replay.Request{User: "u", Epoch: "old"}
	next.login(t, "u", 1, q)
	for _, text := range []string{"2", "3", "4"} {
		next.publish("u", text, 0)
	}
	next.ResumeFrom(request, transfer(t, old, next, request), q)
	var got []string
	for _, m := range q.Messages {
		got = append(got, string(next.msgs.Tail(m.Msg)))
	}
	if !q.Gap || fmt.Sprint(got) != "[3 4]" {
		t.Errorf("gap %v and then %v, want a gap and then [3 4]", q.Gap, got)
	}
}

// An owner fails before it has confirmed a message, so the entry node sends the message again.
func TestRepeatAfterAMoveIsDropped(t *testing.T) {
	const mark = 1 << 40
	route := func(b *bench) (connections int, o message.Outcome) {
		msg := b.message("1", 0)
		defer b.msgs.Release(msg)
		handles, _, o := b.Route([]byte("u"), msg, mark, nil)
		return len(handles), o
	}
	move := func(from, to *bench, after uint32) uint32 {
		q, request := &replay.Resume{}, &replay.Request{User: "u", Epoch: from.epoch, After: after}
		to.login(t, "u", 1, q)
		to.ResumeFrom(request, transfer(t, from, to, request), q)
		if q.Gap || len(q.Messages) > 0 {
			t.Fatalf("the client was up to date, and gets %+v", q)
		}
		return q.Pos
	}
	first, second, third, shared := newFleetBench(t, "a", 100), newFleetBench(t, "b", 100), newFleetBench(t, "c", 100), newFleetBench(t, "d", 100)
	first.login(t, "u", 1, &replay.Resume{})
	route(first)
	move(second, third, move(first, second, 1))
	for _, b := range []*bench{second, third} {
		if n, o := route(b); n != 0 || o != message.Duplicate || b.Held("u") != 0 {
			t.Errorf("node %s: the repeat has %d receivers and the outcome %b", b.epoch, n, o)
		}
	}
	shared.login(t, "u", 2, &replay.Resume{})
	move(first, shared, 1)
	if _, o := route(shared); o != message.Routed {
		t.Errorf("the user's other client has not had the message, but the outcome is %b", o)
	}
	for _, b := range []*bench{first, second, third, shared} {
		b.close()
	}
}
