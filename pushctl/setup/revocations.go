package setup

import (
	"context"
	"fmt"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// addRevocations copies a node's record of revocations, which is the same on all nodes.
func (m *manifest) addRevocations(ctx context.Context, node *pushdapi.Client) error {
	stats, err := node.Stats(ctx)
	if err == nil && stats.Revocations > 0 {
		m.Revocations, err = node.ExportRevocations(ctx)
	}
	if err != nil {
		return fmt.Errorf("cannot back up the revocations: %w", err)
	}
	return nil
}

// restoreRevocations adds the backup's revocations to those of a fleet, where any later change stays in force.
func (m *manifest) restoreRevocations(ctx context.Context, node *pushdapi.Client) error {
	if err := node.ImportRevocations(ctx, strings.NewReader(m.Revocations)); err != nil {
		return fmt.Errorf("cannot restore the revocations: %w", err)
	}
	return nil
}

// spreadRevocations restores the revocations on one node, and offers them to the others. A node that misses the offer
// copies them from its peers.
func (m *manifest) spreadRevocations(ctx context.Context, f *app.Fleet, node *pushdapi.Client) error {
	if err := m.restoreRevocations(ctx, node); err != nil {
		return err
	}
	nodes, err := f.NearestClients(ctx)
	app.Ask(ctx, nodes, func(ctx context.Context, other *pushdapi.Client) (struct{}, error) {
		return struct{}{}, m.restoreRevocations(ctx, other)
	})
	return err
}

// restoreRevocations starts the node, which is not ready for clients during a restore. It also restores the last values.
func (h *host) restoreRevocations(ctx context.Context, o *app.Options) error {
	node := h.localNode(o)
	defer node.Close()
	err := h.startAndAwait(ctx, pushd, func() bool {
		s, err := node.Stats(ctx)
		return err == nil && s.Follow.Connected // the keepers' knobs say how long a revocation is kept
	})
	if err != nil {
		return err
	}
	if err := h.backup.restoreRevocations(ctx, node); err != nil {
		return err
	}
	return h.backup.restoreLastValues(ctx, node)
}
