package legacy

import (
	"reflect"
	"testing"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// The test of a real upgrade from 0.2.0 is in pushd/cluster/e2e.

func TestBatchInTwoFramesHasOneAnswer(t *testing.T) {
	var answers []routing.Answer
	var records [][]byte
	from := &Peer{Send: func(r []byte, _ bool) { records = append(records, r) }, Answered: func(a *routing.Answer) { answers = append(answers, *a) }}
	results := []message.Outcome{message.Routed, 0, message.Kept}
	left := results
	to := &Peer{Send: func(r []byte, _ bool) { from.Receive(r) }, Deliver: func(bodies [][]byte, done func([]message.Outcome, *routing.Counts)) {
		done(left[:len(bodies)], &routing.Counts{push.DropNone: 2, push.DropTTL: 1})
		left = left[len(bodies):]
	}}
	from.Forward(&routing.Batch{Serial: 77, Messages: make([]routing.Message, 3)})
	for i, record := range records {
		if to.Receive(record); i > 0 {
			to.Flush()
		}
	}
	if want := []routing.Answer{{Serial: 77, Results: results, Counts: routing.Counts{push.DropNone: 4, push.DropTTL: 2}}}; !reflect.DeepEqual(answers, want) {
		t.Errorf("got %+v, want %+v", answers, want)
	}
}

// An old node waits for these replies before it greets a client or sends a replay buffer.
func TestRecallIsAnswered(t *testing.T) {
	var sent, others string
	p := &Peer{Name: "old", Send: func(r []byte, _ bool) { sent += string(r) }, SendOthers: func(r []byte) { others += string(r) }}
	recall := handover.Enc{kindRecall}
	recall.Uint(fieldNumber, 5)
	p.Receive(recall)
	recall.Uint(fieldBare, 1)
	if p.Receive(recall); sent != "s\x05s\x05" || others != "p\x05old" {
		t.Errorf("sent %q, and %q to the other nodes", sent, others)
	}
}

func FuzzReceive(f *testing.F) {
	f.Add([]byte("m\x08\x01\x10\x02"))
	f.Add([]byte("o\x1a\x03\x80\x80\x04\x22\x01\x01\x2a\x02\x00\x01"))
	f.Add([]byte("uann"))
	f.Fuzz(func(t *testing.T, record []byte) {
		p := &Peer{Send: func([]byte, bool) {}, SendOthers: func([]byte) {}, Answered: func(*routing.Answer) {},
			Deliver: func(bodies [][]byte, done func([]message.Outcome, *routing.Counts)) {
				done(make([]message.Outcome, len(bodies)), &routing.Counts{})
			}}
		if p.Forward(&routing.Batch{Serial: 1, Messages: make([]routing.Message, 1)}); len(record) > 0 {
			p.Receive(record)
			p.Flush()
		}
	})
}
