// Package shards has the commands that add store shards, and place name prefixes in shards and regions.
package shards

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Shards shows and changes the placement.
func Shards(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "shards", Category: "fleet", Usage: "manage the shards of the message store",
		UsageText: "pushctl shards\npushctl shards COMMAND",
		Description: `This command lists the shards of the message store and their nodes. Users and groups are assigned to shards by the prefix of their name, and the list shows these prefixes too. Names that match no prefix belong to the shard called "main". To see the replicas of each shard, run "pushctl store".

  pushctl shards
  pushctl shards -o json | jq .rules`,
		Subcommands: []*cli.Command{addCommand(e), placeCommand(e), cancelCommand(e)},
		Action:      e.OnFleet(0, 0, keeperapi.RoleRead, show),
	}
}

func show(f *app.Fleet, c *cli.Context) error {
	s, err := f.Placement(c.Context)
	if err != nil {
		return err
	}
	return f.Print(app.One(s, func() []string { return lines(s, f.Style.Columns(f.Wide()), f.Style) }))
}

func lines(s *keeperapi.PlacementStatus, width int, st table.Style) []string {
	row := func(cells ...string) (texts []table.Text) {
		for _, cell := range cells {
			texts = append(texts, table.Text{S: table.Safe(cmp.Or(cell, "–"))})
		}
		return texts
	}
	shards := &table.Grid{Columns: []table.Column{{Head: "SHARD"}, {Head: "REGION"}, {Head: "NODES", Flex: true}}}
	names := append([]string{""}, s.Shards...)
	for _, n := range s.Nodes {
		if !slices.Contains(names, n.Shard) {
			names = append(names, n.Shard)
		}
	}
	for i, name := range names {
		nodes, regions := nodesOf(s, name)
		if i > len(s.Shards) {
			name += " (not added)"
		}
		shards.Rows = append(shards.Rows, row(cmp.Or(name, keeperapi.MainShard), strings.Join(regions, ", "), strings.Join(nodes, ", ")))
	}
	all := shards.Lines(width, st)
	if len(s.Rules) > 0 {
		rules := &table.Grid{Columns: []table.Column{{Head: "PREFIX", Key: true}, {Head: "SHARD"}, {Head: "REGION"}, {Head: "STATE"}}}
		for _, r := range s.Rules {
			rules.Rows = append(rules.Rows, row(r.Prefix, cmp.Or(r.Shard, keeperapi.MainShard), r.Region, map[bool]string{true: "moving", false: "placed"}[r.Moving]))
		}
		all = append(append(all, ""), rules.Lines(width, st)...)
	}
	if s.Revision > 0 && len(s.Behind) > 0 {
		all = append(all, "", table.Safe("not confirmed by "+health.Names(s.Behind)))
	}
	return all
}

// nodesOf returns the running nodes of a shard, and their regions.
func nodesOf(s *keeperapi.PlacementStatus, shard string) (nodes, regions []string) {
	for _, n := range s.Nodes {
		if n.Shard == shard && n.Replicas > 0 {
			if nodes = append(nodes, n.Node); !slices.Contains(regions, n.Region) {
				regions = append(regions, n.Region)
			}
		}
	}
	return nodes, regions
}

func addCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "add", Usage: "add a shard to the message store", UsageText: "pushctl shards add NAME",
		Description: `Before you run this command, add one or three hosts with "pushctl join --shard NAME". In a fleet that was set up by hand, start three nodes with "--shard NAME --inbox 3", or one with "--inbox 1". The shard stays empty until you assign a name prefix to it with "pushctl shards place". A shard cannot be removed. This command requires the admin role.

  pushctl shards add eu-1`,
		Action: withNodes(e, func(f *app.Fleet, c *cli.Context) error {
			name := c.Args().First()
			s, err := confirmed(c.Context, f)
			if err == nil && !slices.Contains(s.Shards, name) {
				err = f.ChangePlacement(c.Context, keeperapi.PlacementChange{Action: keeperapi.PlaceAddShard, Revision: s.Revision, Shard: name})
			}
			if err != nil {
				return err
			}
			if _, err = confirmed(c.Context, f); err == nil {
				_, err = awaitShard(c.Context, f, name)
			}
			if err != nil {
				return app.Partial(fmt.Errorf("the shard was added, but %w", err))
			}
			return show(f, c)
		}),
	}
}

// withNodes is the action of a command with one argument that calls both keepers and nodes.
func withNodes(e *app.Env, action func(*app.Fleet, *cli.Context) error) cli.ActionFunc {
	return e.OnFleet(1, 1, keeperapi.RoleAdmin, func(f *app.Fleet, c *cli.Context) error {
		o, err := e.Options(c)
		if err != nil {
			return err
		}
		f.Options = o
		return action(f, c)
	})
}

// How long a command waits for the nodes, and how often it asks.
const (
	confirmMax = 30 * time.Second
	openMax    = time.Minute
	askEvery   = 20 * time.Millisecond
)

// confirmed returns the placement once all nodes have confirmed it.
func confirmed(ctx context.Context, f *app.Fleet) (*keeperapi.PlacementStatus, error) {
	progress := app.Progress{Options: f.Options}
	for begin := time.Now(); ; time.Sleep(askEvery) {
		s, err := f.Placement(ctx)
		switch waited := time.Since(begin); {
		case err != nil || len(s.Behind) == 0:
			return s, err
		case waited > confirmMax:
			return nil, fmt.Errorf("the new shard assignment has not been confirmed by %s: start these nodes, or run pushctl nodes forget for nodes that no longer exist", table.Safe(health.Names(s.Behind)))
		case waited > time.Second:
			progress.Tell("waiting for " + table.Safe(health.Names(s.Behind)))
		}
	}
}

// awaitShard returns a node that can use a shard.
func awaitShard(ctx context.Context, f *app.Fleet, shard string) (*pushdapi.Client, error) {
	nodes, err := f.Clients(ctx)
	if err != nil {
		return nil, err
	}
	progress := app.Progress{Options: f.Options}
	for begin := time.Now(); ; time.Sleep(10 * askEvery) {
		node, err := app.First(ctx, nodes, func(ctx context.Context, node *pushdapi.Client) (*pushdapi.Client, error) {
			s, err := node.Stats(ctx)
			if err != nil || s.Inbox == nil || !slices.ContainsFunc(s.Inbox.Shards, func(a pushdapi.ShardAccess) bool { return a.Name == shard && a.Ready }) {
				return nil, err
			}
			return node, nil
		})
		if err != nil || node != nil {
			return node, err
		}
		if time.Since(begin) > openMax {
			return nil, fmt.Errorf("the shard %s does not respond: check its nodes with pushctl store", table.Safe(shard))
		}
		progress.Tell("waiting for the shard to open")
	}
}
