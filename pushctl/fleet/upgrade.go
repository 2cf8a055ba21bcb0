package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// upgraded is the document of upgrade, for each node.
type upgraded struct {
	Node string `json:"node"`
	pushdapi.UpgradeStep
}

// Upgrade puts a new program in the place of a running one.
func Upgrade(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "upgrade", Category: "change", Usage: "upgrade a node in place, keeping its connections",
		UsageText: "pushctl upgrade [NODE]\npushctl upgrade --all [--plan STEPS --soak TIME] [--guard EXPR]",
		Description: `Install the new binary at the path of the old one before you run this command. The node starts the new binary and hands over its listeners, connections and queued messages to the new process. Clients stay connected. If the new binary does not start, the old process keeps running.

  pushctl upgrade
  pushctl upgrade gw-1
  pushctl upgrade --all --plan 1,10%,all --soak 1m --guard 'drops.10s < 5/s'

With --all, the nodes are upgraded one after another, and gateways last. While some nodes have a new binary installed, those without one are skipped, so you can repeat an interrupted upgrade. Gateways that stop meanwhile are left out. The exit status is 3 if the nodes run different releases at the end. After each step of the plan, pushctl compares the upgraded nodes with their earlier state and with the others, as in a rollout. The upgrade stops if their users fare worse, or if they have a new problem. It also stops if the --guard condition becomes false. See "pushctl knob set --help" for the syntax of that condition.`,
		Flags: planFlags(),
		Action: e.On(0, 1, func(o *app.Options, c *cli.Context) error {
			p, err := readPlan(o, c)
			if err != nil {
				return err
			}
			u := &upgrade{Options: o, several: p.several}
			skipUpgraded(c.Context, p)
			p.gets, p.change = "upgraded", u.one
			if err = p.run(c.Context); len(u.done) == 0 {
				return err
			}
			return errors.Join(o.Print(app.Rows(u.done, u.lines)), err)
		}),
	}
}

// skipUpgraded leaves out the nodes that already run their installed binary. If that is true of all nodes, the operator
// wants them to read their settings again.
func skipUpgraded(ctx context.Context, p *plan) {
	needs := func(ctx context.Context, node *pushdapi.Client) bool {
		v, err := node.Version(ctx)
		return err != nil || v.Replaced == nil || *v.Replaced
	}
	if !p.several {
		return
	}
	var rest []*pushdapi.Client
	var done []string
	for _, node := range p.nodes {
		if needs(ctx, node) {
			rest = append(rest, node)
		} else {
			done = append(done, app.NodeName(ctx, node))
		}
	}
	answers := func(node *pushdapi.Client) bool {
		_, err := node.Version(ctx)
		return err == nil
	}
	if !slices.ContainsFunc(rest, answers) {
		return
	}
	p.nodes, p.needs = rest, needs
	if len(done) > 0 {
		fmt.Fprintln(p.Err, table.Safe("skipping the nodes without a new binary: "+app.SomeNames(done)))
	}
}

// upgrade takes nodes to a new program.
type upgrade struct {
	*app.Options
	several bool // nodes are upgraded
	done    []upgraded
}

func (u *upgrade) one(ctx context.Context, node *pushdapi.Client, was *pushdapi.Stats) error {
	end, err := node.Upgrade(ctx, func(step string) { fmt.Fprintf(u.Err, "%s: %s\n", table.Safe(was.Node), table.Safe(step)) })
	if err != nil {
		return err
	}
	u.done = append(u.done, upgraded{was.Node, end})
	if !u.several || !hasReplica(was) {
		return nil
	}
	fmt.Fprintf(u.Err, "%s: waiting for its store replica to catch up\n", table.Safe(was.Node))
	return awaitStore(ctx, was, node.Stats)
}

// storeWait limits the wait for a node to open its replica again.
const storeWait = 2 * time.Minute

// hasReplica reports whether a node holds one of three replicas of a store that works.
func hasReplica(s *pushdapi.Stats) bool {
	return s.Inbox != nil && s.Inbox.Ready &&
		slices.ContainsFunc(s.Inbox.Stores, func(store pushdapi.Store) bool { return store.Node == s.Node && store.Copies > 1 })
}

// replicaBehind reports whether a node's replica was in sync before a change, and is not yet again.
func replicaBehind(was, is *pushdapi.Stats) bool {
	inSync := func(s *pushdapi.Stats) bool {
		return s.Inbox != nil && s.Inbox.State != nil &&
			slices.ContainsFunc(s.Inbox.State.Replicas, func(r pushdapi.ReplicaState) bool { return r.Node == s.Node && r.InSync })
	}
	return hasReplica(was) && inSync(was) && !inSync(is)
}

// awaitStore returns when a node has its store open again, and its replica has caught up. Upgrading
// the next replica before that would leave the store without a majority.
func awaitStore(ctx context.Context, was *pushdapi.Stats, stats func(context.Context) (*pushdapi.Stats, error)) error {
	for limit := time.After(storeWait); ; {
		if s, err := stats(ctx); err == nil && s.Inbox != nil && s.Inbox.Ready && !replicaBehind(was, s) {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-limit:
			return fmt.Errorf("the node was upgraded, but its store replica has not caught up within %s: see pushctl store", storeWait)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func (u *upgrade) lines() (lines []string) {
	for _, n := range u.done {
		lines = append(lines, fmt.Sprintf("%s now runs as process %d with %s, paused for %s", table.Safe(n.Node), n.PID,
			units.Plural(n.Connections, "connection"), time.Duration(n.SilenceSeconds*1e9).Round(time.Millisecond)))
	}
	return lines
}
