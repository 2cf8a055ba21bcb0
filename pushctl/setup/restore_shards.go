package setup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// regionsOf returns the value of manifest.Regions.
func regionsOf(p *keeperapi.PlacementStatus) map[string]string {
	regions := map[string]string{}
	for _, n := range p.Nodes {
		elsewhere := func(other keeperapi.PlacedNode) bool {
			return other.Shard == n.Shard && other.Replicas > 0 && other.Region != n.Region
		}
		if n.Replicas > 0 && n.Region != "" && !slices.ContainsFunc(p.Nodes, elsewhere) {
			regions[n.Shard] = n.Region
		}
	}
	return regions
}

// regionOf returns the region of a shard's nodes, or else that of its pinned prefixes.
func (m *manifest) regionOf(shard string, p *keeperapi.PlacementStatus) string {
	region := m.Regions[shard]
	for _, r := range p.Rules {
		if r.Shard == shard {
			region = cmp.Or(region, r.Region)
		}
	}
	return region
}

func hasNodes(p *keeperapi.PlacementStatus, shard string) bool {
	return slices.ContainsFunc(p.Nodes, func(n keeperapi.PlacedNode) bool { return n.Shard == shard && n.Replicas > 0 })
}

// settledPlacement cancels a move that was under way during the backup, whose prefix the main shard still had.
func settledPlacement(ctx context.Context, f *app.Fleet) (*keeperapi.PlacementStatus, error) {
	p, err := f.Placement(ctx)
	if err != nil || p.Moving() == nil {
		return p, err
	}
	prefix := p.Moving().Prefix
	if err := f.ChangePlacement(ctx, keeperapi.PlacementChange{Action: keeperapi.PlaceCancel, Revision: p.Revision, Prefix: prefix}); err != nil {
		return nil, err
	}
	fmt.Fprintf(f.Err, "the move of %q had not finished, and was cancelled: run pushctl shards place again\n", prefix)
	return f.Placement(ctx)
}

// knowsShards returns the node's access to the store, or nil until it has the placement. Without the placement, it would
// restore all messages into the main shard.
func knowsShards(ctx context.Context, node *pushdapi.Client, p *keeperapi.PlacementStatus) *pushdapi.Inbox {
	s, err := node.Stats(ctx)
	if err != nil || s.Inbox == nil || len(p.Shards) > 0 && len(s.Inbox.Shards) != 1+len(p.Shards) {
		return nil
	}
	return s.Inbox
}

// restoreShards restores each shard that has a host. It returns the commands that add the missing hosts.
func (h *host) restoreShards(ctx context.Context, o *app.Options, file string) (joins []string, err error) {
	f := h.localFleet(o)
	defer f.Close()
	p, err := settledPlacement(ctx, f)
	if err != nil {
		return nil, err
	}
	done := &h.journal.Restore.Done
	for _, shard := range append([]string{""}, p.Shards...) {
		if shard == "" || hasNodes(p, shard) || done.has(stepStore.of(shard)) {
			err = h.once(done, stepStore.of(shard), func() error { return h.restoreShard(ctx, o, file, shard, p) })
		} else {
			var join string
			join, err = joinCommand(ctx, f, shard, h.backup.regionOf(shard, p))
			joins = append(joins, join)
		}
		if err != nil {
			return nil, err
		}
	}
	return joins, nil
}

func joinCommand(ctx context.Context, f *app.Fleet, shard, region string) (string, error) {
	t, err := f.Client.Trust(ctx)
	if err != nil {
		return "", err
	}
	token, record := newToken("", t.Pin, t.Keepers, f.Now().Add(tokenLife))
	command := "pushctl join " + token.String() + " --shard " + shard + regionFlag(region)
	return table.Safe(command), f.Invite(ctx, record)
}

func missingShards(joins []string) error {
	return app.Partial(fmt.Errorf("the restore has not finished, because each further shard needs a host: run each of these commands on a new host, and then repeat this command:\n  %s",
		strings.Join(joins, "\n  ")))
}

func (h *host) restoreShard(ctx context.Context, o *app.Options, file, shard string, p *keeperapi.PlacementStatus) error {
	node, name := h.localNode(o), cmp.Or(shard, keeperapi.MainShard)
	defer node.Close()
	done := &h.journal.Restore.Done
	err := h.startAndAwait(ctx, pushd, func() bool {
		s, err := node.Stats(ctx)
		b := knowsShards(ctx, node, p)
		if err != nil || !s.Follow.Connected || b == nil {
			return false
		}
		return done.has(stepUpload.of(shard)) || shard == "" && b.Ready ||
			slices.ContainsFunc(b.Shards, func(a pushdapi.ShardAccess) bool { return a.Name == name && a.Ready })
	})
	if err == nil {
		err = h.record(done, stepUpload.of(shard))
	}
	if err == nil {
		err = uploadStore(ctx, o, node, file, h.passphrase, name)
	}
	if err != nil && shard != "" {
		return fmt.Errorf("the shard %s: %w", table.Safe(shard), err)
	}
	return err
}

// uploadStore restores one shard from a backup, or all for "".
func uploadStore(ctx context.Context, o *app.Options, node *pushdapi.Client, file, passphrase, shard string) error {
	progress := app.Progress{Options: o}
	_, err := readArchive(file, passphrase, func(_ *manifest, store io.Reader) error {
		_, err := node.RestoreStore(ctx, shard, io.NopCloser(store), func(s pushdapi.RestoreStep) { progress.Tell(table.RestoreStep(s)) })
		return err
	})
	return err
}
