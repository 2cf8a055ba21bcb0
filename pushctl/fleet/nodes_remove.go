package fleet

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
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

func nodesRemoveCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "remove", Usage: "take a host out of the fleet, and revoke its access",
		UsageText: "pushctl nodes remove NAME [--dry-run] [--token NAME] [--force] [--why TEXT]\npushctl nodes remove NAME --cancel",
		Description: `This command removes the host's node, keeper and store replica, revokes its identity, and rotates the keys that it had. A spare host takes over its roles, before the removal if the host is running. The command refuses a removal that would stop the keepers or the store. The keepers record the removal of a running host, and finish it even if the command is interrupted. Overlapping removals take turns.

A running host asks its clients to reconnect, and stops. They may get a gap, which "pushctl drain" before the removal avoids.

A node that was not added with "pushctl join" keeps running, and uses an ordinary API token. Revoke that token with --token; otherwise it stays valid.

  pushctl nodes remove gw-9 --why 'disk sent for repair'
  pushctl nodes remove gw-9 --token gw-9`,
		Flags: append(RotationFlags(), &cli.StringFlag{Name: "token", Usage: "also revoke the API token `NAME`"},
			&cli.BoolFlag{Name: "force", Usage: "remove the node even if the store stops or loses its messages"},
			&cli.BoolFlag{Name: "cancel", Usage: "keep a host that is still leaving; if a spare already has its keeper, that host is removed instead"},
			&cli.BoolFlag{Name: "dry-run", Usage: "check and show the removal, but do not record it"}),
		BashComplete: app.FirstWord(nodesInReach),
		Action:       e.OnFleet(1, 1, keeperapi.RoleAdmin, removeNode),
	}
}

func removeNode(f *app.Fleet, c *cli.Context) error {
	name := c.Args().First()
	if c.Bool("cancel") {
		return cancelRemoval(f, c, name)
	}
	request := keeperapi.RemoveRequest{Token: c.String("token"), Why: c.String("why"), Force: c.Bool("force"), DryRun: true}
	plan, err := f.RemoveNode(c.Context, name, request)
	switch {
	case err != nil:
		return err
	case c.Bool("dry-run"):
		printRemovalWarnings(f, plan)
		return f.Print(app.One(plan, func() []string { return append(planLines(plan), "nothing was changed") }))
	default:
		fmt.Fprintln(f.Err, strings.Join(planLines(plan), "\n"))
	}
	request.DryRun = false
	own := plan.Keeper && usesOnlyKeeper(c.Context, f, name)
	if !request.Force && (plan.Leaving != nil || (plan.Successor != "" || plan.Store != "") && isRunning(c.Context, f, name)) {
		h := &handOver{f: f, name: name, why: request.Why, own: own}
		if err := h.begin(c.Context, request.Token, plan); err != nil {
			if h.recorded {
				printRemovalWarnings(f, plan)
			}
			return err
		}
	}
	vacancy := plan.Keeper && leavesVacancy(c.Context, f, name)
	if own {
		printRemovalWarnings(f, plan)
		return removeOwnKeeper(c.Context, f, name, request, vacancy)
	}
	r, err := f.RemoveNode(c.Context, name, request)
	if err != nil && c.Context.Err() != nil {
		return interruptedRemoval(name)
	}
	if err != nil {
		return err
	}
	if len(r.Parts) == 0 && len(plan.Parts) > 0 { // the keepers were first, or the request was sent twice
		r = plan
	}
	r.Successor = cmp.Or(r.Successor, plan.Successor) // a spare may have taken over since the plan
	r.Store = cmp.Or(r.Store, plan.Store)
	printRemovalWarnings(f, r)
	if err := awaitRemoval(f, c, r); err != nil {
		return fmt.Errorf("%s was removed: %w", table.Safe(r.Node), err)
	}
	return f.Print(app.One(r, func() []string { return removalLines(r, vacancy) }))
}

// interruptedRemoval does not wrap context.Canceled, with which pushctl would exit silently and successfully.
func interruptedRemoval(name string) error {
	return app.Partial(fmt.Errorf("the removal of %s was interrupted, and a spare host may already have its roles: finish it with pushctl nodes remove %[1]s", table.Safe(name)))
}

// leavesVacancy reports whether the fleet is known to have too few keepers without that of a host.
func leavesVacancy(ctx context.Context, f *app.Fleet, host string) bool {
	s, err := f.Status(ctx)
	return err == nil && len(slices.DeleteFunc(s.Members, func(m keeperapi.Member) bool { return m.ID == host })) < keeperapi.FleetKeepers
}

func isRunning(ctx context.Context, f *app.Fleet, name string) bool {
	s, err := f.Placement(ctx)
	return err == nil && !slices.Contains(s.Behind, name) && slices.ContainsFunc(s.Nodes, func(n keeperapi.PlacedNode) bool { return n.Node == name })
}

func cancelRemoval(f *app.Fleet, c *cli.Context, name string) error {
	if c.IsSet("dry-run") || c.IsSet("force") || c.IsSet("token") {
		return app.Usagef("--cancel cannot be combined with --dry-run, --force or --token: leave them out")
	}
	before, err := f.Trust(c.Context)
	if err != nil {
		return err
	}
	if err := f.CancelRemoval(c.Context, name); err != nil {
		return err
	}
	after, err := f.Trust(c.Context)
	if err != nil {
		return fmt.Errorf("%s stays in the fleet, but its successor may be leaving instead: %w; see pushctl nodes", table.Safe(name), err)
	}
	for _, h := range before.Hosts {
		stays := slices.ContainsFunc(after.Hosts, func(now keeperapi.HostInfo) bool { return now.Name == h.Name && now.State != keeperapi.HostLeaving })
		if h.Keeper && h.State != keeperapi.HostLeaving && !stays {
			fmt.Fprintf(f.Err, "warning: %s already has a keeper, so it is removed instead: follow that with pushctl nodes remove %[1]s, and join it again as a spare\n", table.Safe(h.Name))
		}
	}
	return did(f, table.Safe(name)+" stays in the fleet; see pushctl status", map[string]any{"cancelled": name})
}

func printRemovalWarnings(f *app.Fleet, r *keeperapi.Removal) {
	for _, w := range r.Warnings {
		fmt.Fprintln(f.Err, "warning:", table.Safe(w))
	}
}

// ownKeeperWait allows for a transfer of the leadership before a removal.
const ownKeeperWait = 10 * time.Second

// removeOwnKeeper removes the host through which f reaches the leader. The leader closes that keeper's connections
// at once, so the response may be lost, and the rotations cannot be watched.
func removeOwnKeeper(parent context.Context, f *app.Fleet, name string, request keeperapi.RemoveRequest, vacancy bool) error {
	ctx, cancel := context.WithTimeout(parent, ownKeeperWait)
	defer cancel()
	r, err := f.RemoveNode(ctx, name, request)
	refusal, refused := errors.AsType[*keeperapi.Error](err)
	switch {
	case err != nil && parent.Err() != nil:
		return interruptedRemoval(name)
	case refused && refusal.Code != keeperapi.CodeUnknownState && !app.IsTransient(err):
		return err
	case err != nil:
		return unconfirmedRemoval(name)
	}
	fmt.Fprintln(f.Err, "this keeper is cut off now: to watch the rest of the removal, repeat the command on another host")
	return f.Print(app.One(r, func() []string { return removalLines(r, vacancy) }))
}

func unconfirmedRemoval(name string) error {
	return app.Partial(fmt.Errorf("the removal of %s cuts off the keeper that this command uses, so it is not confirmed: repeat the command on another host", table.Safe(name)))
}

// usesOnlyKeeper reports whether f knows no other keeper than that of a host, as when pushctl uses its socket.
func usesOnlyKeeper(ctx context.Context, f *app.Fleet, host string) bool {
	if len(f.Addresses()) > 1 {
		return false
	}
	s, err := f.Status(ctx)
	return err == nil && s.ID == host
}

func awaitRemoval(f *app.Fleet, c *cli.Context, r *keeperapi.Removal) error {
	_, err := FollowRotations(f, c)
	if err == nil && r.Successor != "" {
		err = (&handOver{f: f, name: r.Node, recorded: true}).await(c.Context)
	}
	if err != nil || r.Store == "" {
		return err
	}
	return f.AwaitStores(c.Context)
}

func planLines(r *keeperapi.Removal) []string {
	if len(r.Parts) == 0 {
		return []string{table.Safe(r.Node) + " was already removed"}
	}
	lines := []string{table.Safe("- " + r.Node + "   " + app.List(r.Parts, "and"))}
	for _, effect := range r.Effects {
		lines = append(lines, "  "+table.Safe(effect))
	}
	if others := slices.DeleteFunc(slices.Clone(r.Leaving), func(name string) bool { return name == r.Node }); len(others) > 0 {
		lines = append(lines, "  It takes turns with the removal of "+app.SomeNames(others)+".")
	}
	return lines
}

func removalLines(r *keeperapi.Removal, vacancy bool) []string {
	lines := []string{"removed " + table.Safe(r.Node)}
	if r.Successor != "" {
		lines[0] += ", and moved its keeper to " + table.Safe(r.Successor)
	} else if r.Keeper {
		lines[0] += " and its keeper"
		if vacancy {
			lines[0] += "; the next host that joins takes over both roles"
		}
	}
	if r.Store != "" {
		lines = append(lines, table.Safe(r.Store))
	}
	return lines
}
