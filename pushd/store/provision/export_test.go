package provision

import (
	"context"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

func (p *Provisioner) CountOlder(ctx context.Context, cutoff time.Time, all int64) (int64, error) {
	return p.countOlder(ctx, cutoff, all)
}

// ForceLimits changes the message stream without checking the capacity of its replicas.
func (p *Provisioner) ForceLimits(ctx context.Context, messages, bytes int64) error {
	old, err := p.find(ctx, streams.Messages)
	if err == nil {
		_, err = p.configureMessages(ctx, old, Retention{messages: messages, age: time.Hour, bytes: bytes})
	}
	return err
}
