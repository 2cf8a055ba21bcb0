package feed

import (
	"slices"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/forward"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

type followMessage struct{ jetstream.Msg }

func (followMessage) Subject() string { return streams.FollowsSubject("u") }
func (followMessage) Data() []byte    { return []byte(`{"groups":["g"]}`) }

// lateSink notes which records were marked as late.
type lateSink struct {
	recordSink
	late []bool
}

func (*lateSink) needsHistory() bool                       { return true }
func (*lateSink) inOrder(step func())                      { step() }
func (*lateSink) recordsLoaded()                           {}
func (s *lateSink) applyRecord(r forward.Record, _ uint64) { s.late = append(s.late, r.Late) }

// A replica that has just restarted reports no pending records, although it lacks the newest one.
func TestFollowsAreKnownOnlyWithTheNewestRecord(t *testing.T) {
	sink := &lateSink{}
	r := newRecordReader(&streams.Client{}, func() uint64 { return 0 }, newTable(), sink)
	r.begin(&jetstream.StreamInfo{State: jetstream.StreamState{LastSeq: 2, Msgs: 1}}, 2)
	var known []bool
	for seq := range uint64(3) {
		r.deliver(followMessage{}, &jetstream.MsgMetadata{Sequence: jetstream.SequencePair{Stream: seq + 1}})
		known = append(known, r.current())
	}
	if !slices.Equal(known, []bool{false, true, true}) || !slices.Equal(sink.late, []bool{true, true, false}) {
		t.Errorf("after each record: known %v, late %v", known, sink.late)
	}
}
