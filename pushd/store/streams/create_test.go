package streams

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/config/knob"
)

// newStream is a replicated stream that does not exist yet. Of concurrent requests to create it, only one gets a response.
type newStream struct {
	jetstream.JetStream
	elected   chan struct{}
	creations atomic.Int32
	exists    atomic.Bool
}

func (s *newStream) Stream(context.Context, string) (jetstream.Stream, error) {
	if !s.exists.Load() {
		return nil, jetstream.ErrStreamNotFound
	}
	return nil, nil
}

func (s *newStream) CreateStream(ctx context.Context, _ jetstream.StreamConfig) (jetstream.Stream, error) {
	if s.creations.Add(1) > 1 {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	<-s.elected
	s.exists.Store(true)
	return nil, nil
}

func (s *newStream) Publish(context.Context, string, []byte, ...jetstream.PublishOpt) (*jetstream.PubAck, error) {
	if !s.exists.Load() {
		return nil, jetstream.ErrNoStreamResponse
	}
	return &jetstream.PubAck{}, nil
}

func TestFirstRecordsOfTwoNodesAreStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stream := &newStream{elected: make(chan struct{})}
		var writers sync.WaitGroup
		var refused atomic.Int32
		for range 2 {
			b := &Client{Config: Config{Knobs: NewKnobs(knob.NewRegistry())}, JS: stream}
			for seq := range uint64(100) {
				writers.Go(func() {
					if _, err := b.Put(t.Context(), fmt.Sprint(seq), nil, 0); err != nil {
						refused.Add(1)
					}
				})
			}
		}
		synctest.Wait()
		close(stream.elected)
		writers.Wait()
		if refused.Load() != 0 || stream.creations.Load() != 2 {
			t.Errorf("%d records were refused after %d requests to create the stream, want 0 and 2", refused.Load(), stream.creations.Load())
		}
	})
}
