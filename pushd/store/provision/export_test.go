package provision

import (
	"context"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

func (p *Provisioner) CountOlder(ctx context.Context, cutoff time.Time, all int64) (int64, error) {
	return p.countOlder(ctx, cutoff, all)
}

// SetLimits changes the limits of the message stream, whose state was old.
func (p *Provisioner) SetLimits(ctx context.Context, old *jetstream.StreamInfo, messages, bytes int64) error {
	_, err := p.configureMessages(ctx, old, Retention{messages: messages, age: time.Hour, bytes: bytes})
	return err
}

// ForceLimits changes the message stream without checking the capacity of its replicas.
func (p *Provisioner) ForceLimits(ctx context.Context, messages, bytes int64) error {
	old, err := p.find(ctx, streams.Messages)
	if err == nil {
		err = p.SetLimits(ctx, old, messages, bytes)
	}
	return err
}
