package router

import (
	"fmt"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// transfer returns the snapshot that one node sends to another.
func transfer(t *testing.T, from, to *bench, request *replay.Request) (snapshot *replay.Snapshot) {
	t.Helper()
	decoder := to.NewDecoder()
	from.WriteSnapshot(request, func(kind handover.Kind, record handover.Enc) {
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
