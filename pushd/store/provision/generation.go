package provision

import (
	"context"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// enterGeneration records the loss with which a generation begins, once. Any client may have missed a message of the
// earlier generation, even one without a position.
func (p *Provisioner) enterGeneration(ctx context.Context, info *jetstream.StreamInfo) (*jetstream.StreamInfo, error) {
	if streams.PauseOf(info) != nil { // the maintenance owns the configuration
		return info, nil
	}
	generation := uint64(1)
	if p.config.Generation != nil && !p.client.External {
		generation = p.config.Generation()
	}
	config := info.Config
	config.Metadata = engine.Losses(info).WithGeneration(generation)
	if config.Metadata == nil {
		return info, nil
	}
	return p.replace(ctx, info, config)
}

// addTicketKey gives a key to a store that release 0.9.0 has created.
func (p *Provisioner) addTicketKey(ctx context.Context, info *jetstream.StreamInfo) (*jetstream.StreamInfo, error) {
	if streams.PauseOf(info) != nil || len(streams.TicketKeys(info)) > 0 {
		return info, nil
	}
	config := info.Config
	config.Metadata = streams.WithEntry(config.Metadata, streams.MetaTicketKeys, streams.NewTicketKey())
	return p.replace(ctx, info, config)
}
