//go:build integration

package engine_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
)

func TestWritesThatShareASyncKeepTheirOrderAndResponses(t *testing.T) {
	t.Parallel()
	e := open(t, engine.Config{Node: "a", Store: &engine.Store{Format: natsformat.Format{}, Dir: t.TempDir(), Max: 1 << 30,
		SharedSyncs: map[string][]string{"S": {"s."}}}})
	conn, err := e.Local()
	if err != nil {
		t.Fatal(err)
	}
	js, _ := jetstream.New(conn)
	if _, err := js.Publish(t.Context(), "s.early", nil); !errors.Is(err, jetstream.ErrNoStreamResponse) {
		t.Errorf("a write without a stream: %v", err)
	}
	stream, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s.*"}})
	if err != nil {
		t.Fatal(err)
	}
	var writes []jetstream.PubAckFuture
	for i := range 3000 { // more than a block, and each message twice
		w, err := js.PublishAsync(fmt.Sprint("s.", i/2), make([]byte, 8000), jetstream.WithMsgID(fmt.Sprint(i/2)))
		if err != nil {
			t.Fatal(err)
		}
		writes = append(writes, w)
	}
	for i, w := range writes {
		select {
		case ack := <-w.Ok():
			if ack.Sequence != uint64(i/2+1) || ack.Duplicate != (i%2 == 1) {
				t.Fatalf("write %d got %+v", i, ack)
			}
		case err := <-w.Err():
			t.Fatalf("write %d: %v", i, err)
		}
	}
	if m, err := stream.GetMsg(t.Context(), 8); err != nil || m.Subject != "s.7" {
		t.Errorf("the eighth record is %+v, %v", m, err)
	}
}
