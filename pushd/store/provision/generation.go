package provision

import (
	"context"
	"strconv"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/engine"
)

// metaGeneration is the metadata key of the message stream that has its generation, from the second on.
const metaGeneration = "pushfleet.generation"

// enterGeneration marks a store that has replaced another, once. Any client may have missed a message of the earlier
// store, even one without a position.
func (p *Provisioner) enterGeneration(ctx context.Context, info *jetstream.StreamInfo) (*jetstream.StreamInfo, error) {
	if p.config.Generation == nil || p.client.External {
		return info, nil
	}
	recorded := p.config.Generation()
	marked, _ := strconv.ParseUint(info.Config.Metadata[metaGeneration], 10, 64)
	if recorded <= max(marked, 1) {
		return info, nil
	}
	config := engine.AsReplacement(info)
	config.Metadata[metaGeneration] = strconv.FormatUint(recorded, 10)
	return p.replace(ctx, info, config)
}
