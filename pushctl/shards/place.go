package shards

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/storebackup"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// placed is the document of shards place.
type placed struct {
	Prefix  string             `json:"prefix"`
	Shard   string             `json:"shard"`
	Region  string             `json:"region,omitempty"`
	Copied  storebackup.Counts `json:"copied"`
	Seconds float64            `json:"seconds"` // of the move

	DryRun bool `json:"dry_run,omitempty"`
	// Final has what a finished move makes impossible for good. It is empty if the prefix was already placed.
	Final []string `json:"final,omitempty"`
}

// finalEffects returns the value of placed.Final.
func finalEffects(c keeperapi.PlacementChange) []string {
	final := []string{fmt.Sprintf("%q can never move again or change its region, and no prefix that overlaps it can be placed", c.Prefix)}
	if c.Shard == "" {
		return final
	}
	return append(final,
		fmt.Sprintf("users with the prefix %q cannot follow groups of other shards or resume their stored messages, and the same holds for other users and its groups", c.Prefix),
		"its stored messages always need the shard "+c.Shard+", which cannot be removed; a restore needs a host for it")
}

func (p *placed) finalLines() (lines []string) {
	for _, effect := range p.Final {
		lines = append(lines, table.Safe("for good: "+effect))
	}
	return lines
}

func (p *placed) lines() []string {
	where := "the shard " + p.Shard
	if p.Region != "" {
		where += " and the region " + p.Region
	}
	switch {
	case p.DryRun && p.Final == nil:
		return []string{table.Safe(fmt.Sprintf("%q is already in %s", p.Prefix, where))}
	case p.DryRun:
		return slices.Concat([]string{table.Safe(fmt.Sprintf("%q would move to %s", p.Prefix, where))}, p.finalLines(), []string{"nothing was changed"})
	}
	return []string{table.Safe(fmt.Sprintf("%q is in %s", p.Prefix, where)), fmt.Sprintf("copied %s, %s and the follows of %s in %s", units.Plural(p.Copied.Messages, "message"),
		units.Plural(p.Copied.Acks, "acknowledgement"), units.Plural(p.Copied.Follows, "user"), units.Seconds(p.Seconds))}
}

func placeCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "place", Usage: "move users and groups to a shard or region, by name prefix",
		UsageText: "pushctl shards place PREFIX [--shard NAME] [--region NAME] [--dry-run]",
		Description: `This command moves all users and groups whose names start with PREFIX. It copies their stored messages, acknowledgements and durable group subscriptions to the shard. During the move, new messages that need to be stored for them are delayed. Each affected client receives a "gap" frame, which warns it that it may have missed messages. The node then sends the client all messages that it has not yet acknowledged.

With --region, the nodes of that region also route the messages for these users and groups. To move a whole application, use its name followed by a colon as the prefix. A finished move cannot be undone. If a move is interrupted, you can run the command again. This command requires the admin role.

  pushctl shards place shop: --shard eu-1
  pushctl shards place eu: --region eu`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "shard", Usage: "store the prefix's messages in the shard `NAME` (default: the region's shard)"},
			&cli.StringFlag{Name: "region", Usage: "pin the prefix to the nodes with the label region=`NAME`"},
			&cli.BoolFlag{Name: "dry-run", Usage: "check the move and show what it makes impossible for good, but change nothing"},
		},
		Action: withNodes(e, func(f *app.Fleet, c *cli.Context) error {
			if c.String("shard") == "" && c.String("region") == "" {
				return app.Usagef("shards place: give --shard, --region or both")
			}
			p, err := place(c.Context, f, keeperapi.PlacementChange{Prefix: c.Args().First(), Shard: c.String("shard"), Region: c.String("region")}, c.Bool("dry-run"))
			if err != nil {
				return err
			}
			return f.Print(app.One(p, p.lines))
		}),
	}
}

// chooseShard returns the name by which the keepers know a shard. Without a name it is the only shard in the region.
func chooseShard(s *keeperapi.PlacementStatus, name, region string) (string, error) {
	if name == keeperapi.MainShard {
		return "", nil
	}
	if name != "" || !slices.ContainsFunc(s.Nodes, func(n keeperapi.PlacedNode) bool { return n.Replicas > 0 }) {
		return name, nil
	}
	there := slices.DeleteFunc(append([]string{""}, s.Shards...), func(shard string) bool {
		_, regions := nodesOf(s, shard)
		return !slices.Equal(regions, []string{region})
	})
	switch len(there) {
	case 0:
		return "", fmt.Errorf("no shard has all its nodes in the region %s: add a shard with pushctl shards add", table.Safe(region))
	case 1:
		return there[0], nil
	}
	return "", app.Usagef("the region %s has %d shards: choose one with --shard", table.Safe(region), len(there))
}

func place(ctx context.Context, f *app.Fleet, change keeperapi.PlacementChange, dryRun bool) (*placed, error) {
	s, err := confirmed(ctx, f)
	if err == nil {
		change.Shard, err = chooseShard(s, change.Shard, change.Region)
	}
	if err != nil {
		return nil, err
	}
	p := &placed{Prefix: change.Prefix, Shard: cmp.Or(change.Shard, keeperapi.MainShard), Region: change.Region, DryRun: dryRun}
	rule := s.Rule(change.Prefix)
	repeated := rule != nil && rule.Prefix == change.Prefix && rule.Shard == change.Shard && rule.Region == change.Region
	if repeated && !rule.Moving {
		return p, nil
	}
	var node *pushdapi.Client
	if slices.Contains(s.Shards, change.Shard) {
		if node, err = awaitShard(ctx, f, change.Shard); err != nil {
			return nil, err
		}
	}
	change.Action, change.Revision = keeperapi.PlaceBegin, s.Revision
	if p.Final = finalEffects(change); dryRun {
		_, invalid := s.With(&change, 0)
		if no := cmp.Or(invalid, s.Check(&change)); no != nil && !repeated {
			return nil, no
		}
		return p, nil
	}
	begin := time.Now()
	if !repeated {
		if err := f.ChangePlacement(ctx, change); err != nil {
			return nil, err
		}
		change.Revision++
	}
	fmt.Fprintln(f.Err, strings.Join(p.finalLines(), "\n"))
	if err := finish(ctx, f, node, change, p); err != nil {
		undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		defer cancel()
		if change.Action = keeperapi.PlaceCancel; f.ChangePlacement(undo, change) != nil {
			return nil, fmt.Errorf("%w; the move could not be cancelled: check it with pushctl shards", err)
		}
		return nil, fmt.Errorf("%w; the move was cancelled, and the prefix stays in its previous shard", err)
	}
	if _, err := confirmed(ctx, f); err != nil {
		return nil, app.Partial(fmt.Errorf("the prefix was assigned to its shard, but %w", err))
	}
	p.Seconds = time.Since(begin).Seconds()
	return p, nil
}

// finish completes a move that has begun. node is nil if the prefix stays in the main shard.
func finish(ctx context.Context, f *app.Fleet, node *pushdapi.Client, change keeperapi.PlacementChange, p *placed) error {
	s, err := confirmed(ctx, f)
	if err != nil {
		return err
	}
	if s.Revision != change.Revision {
		return errors.New("another command changed the assignment of prefixes to shards in the meantime: check pushctl shards")
	}
	if node != nil {
		progress := app.Progress{Options: f.Options}
		r, err := node.ImportPrefix(ctx, change.Revision, func(step pushdapi.RestoreStep) { progress.Tell(table.RestoreStep(step)) })
		if err != nil {
			return err
		}
		p.Copied, change.Copied = r.Counts, r.Copied
	}
	change.Action = keeperapi.PlaceFinish
	return f.ChangePlacement(ctx, change)
}

func cancelCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "cancel", Usage: `cancel an unfinished "shards place" operation`, UsageText: "pushctl shards cancel",
		Description: "The users and groups that were being moved stay in the main shard, and that shard accepts messages for them again. This command requires the admin role.\n\n  pushctl shards cancel",
		Action: e.OnFleet(0, 0, keeperapi.RoleAdmin, func(f *app.Fleet, c *cli.Context) error {
			s, err := f.Placement(c.Context)
			if err == nil && s.Moving() != nil {
				err = f.ChangePlacement(c.Context, keeperapi.PlacementChange{Action: keeperapi.PlaceCancel, Revision: s.Revision, Prefix: s.Moving().Prefix})
			}
			if err != nil {
				return err
			}
			return show(f, c)
		}),
	}
}
