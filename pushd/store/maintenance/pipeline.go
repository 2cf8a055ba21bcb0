package maintenance

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// Limits of a pipeline: its unconfirmed writes, their size, and the wait for a confirmation.
const (
	pipelineWrites = 2048
	pipelineBytes  = 8 << 20
	pipelineWait   = 30 * time.Second
)

// pipeline writes many records without waiting for each. One goroutine may use it.
type pipeline struct {
	js      jetstream.JetStream
	pending []pendingWrite // oldest first
	bytes   int
}

type pendingWrite struct {
	result jetstream.PubAckFuture
	seq    uint64
	size   int
}

func newPipeline(conn *nats.Conn) (*pipeline, error) {
	js, err := jetstream.New(conn, jetstream.WithPublishAsyncMaxPending(2*pipelineWrites), jetstream.WithPublishAsyncTimeout(pipelineWait))
	return &pipeline{js: js}, err
}

func (p *pipeline) close() { p.js.CleanupPublisher() }

// publish begins a write, which must get the position seq unless that is 0. The error may be that of
// an earlier write. The data of m may be changed after the call, since no write is repeated.
func (p *pipeline) publish(ctx context.Context, m *nats.Msg, seq uint64) error {
	for len(p.pending) >= pipelineWrites || p.bytes >= pipelineBytes {
		if err := p.confirm(ctx); err != nil {
			return err
		}
	}
	result, err := p.js.PublishMsgAsync(m, jetstream.WithRetryAttempts(0))
	if err == nil {
		p.pending, p.bytes = append(p.pending, pendingWrite{result, seq, len(m.Data)}), p.bytes+len(m.Data)
	}
	return err
}

func (p *pipeline) confirm(ctx context.Context) error {
	w := p.pending[0]
	p.pending, p.bytes = p.pending[1:], p.bytes-w.size
	select {
	case <-ctx.Done():
		return ctx.Err()
	case err := <-w.result.Err():
		return err
	case ack := <-w.result.Ok():
		if w.seq != 0 && ack.Sequence != w.seq {
			return fmt.Errorf("a message was stored at position %d instead of %d", ack.Sequence, w.seq)
		}
		return nil
	}
}

// flush waits until all writes are confirmed.
func (p *pipeline) flush(ctx context.Context) (err error) {
	for len(p.pending) > 0 && err == nil {
		err = p.confirm(ctx)
	}
	return err
}
