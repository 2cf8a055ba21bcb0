package fleet

import (
	"cmp"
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

// Restart drains nodes and has them start anew.
func Restart(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "restart", Category: "change", Usage: "drain a node and restart it",
		UsageText: "pushctl restart [NODE] [--rate N/s]\npushctl restart --all [--plan STEPS --soak TIME] [--guard EXPR]",
		Description: `Use this command to change settings that "pushctl upgrade" cannot change, such as the number of event loops. A node with an invalid configuration is not restarted.

With --all, the nodes restart one at a time. Before moving on, pushctl waits until the restarted node has reconnected to the keepers, the other nodes and the store. It also waits until that node's replica of the store has caught up, and during a new lockout of many users. The flags --plan and --guard, and the exit status, work as they do in "pushctl upgrade". Afterwards, run "pushctl rebalance" to spread the clients evenly.

  pushctl restart gw-1
  pushctl restart --all --plan 1,10%,all --rate 2000/s`,
		Flags: append(planFlags(), rateFlag(), &cli.DurationFlag{Name: "wait", Usage: "stop if a node is not back after `TIME` (default: 2m)", Value: 2 * time.Minute}),
		Action: e.On(0, 1, func(o *app.Options, c *cli.Context) error {
			rate, err := readRate(c)
			if err != nil {
				return err
			}
			p, err := readPlan(o, c)
			if err != nil {
				return err
			}
			r := &restart{plan: p, rate: rate, wait: c.Duration("wait")}
			p.gets, p.change = "restarted", r.one
			if err = p.run(c.Context); len(r.done) == 0 {
				return err
			}
			return errors.Join(o.Print(app.Rows(r.done, r.lines)), err)
		}),
	}
}

type restart struct {
	*plan
	rate float64
	wait time.Duration
	done []restarted
}

// restarted is the document of restart, for each node.
type restarted struct {
	Node        string  `json:"node"`
	Connections int64   `json:"connections"` // that it had
	Seconds     float64 `json:"seconds"`     // from the end of its drain until it was back
}

func (r *restart) one(ctx context.Context, node *pushdapi.Client, was *pushdapi.Stats) error {
	hosts := slices.DeleteFunc(slices.Clone(r.nodes), func(n *pushdapi.Client) bool { return r.gateways[n.Name()] })
	if err := app.Ask(ctx, hosts, func(ctx context.Context, n *pushdapi.Client) (*pushdapi.Stats, error) { return n.Stats(ctx) }).Err(); err != nil {
		return fmt.Errorf("cannot restart while another node is unavailable: %w", err)
	}
	if err := node.Restart(ctx, pushdapi.RestartOrder{DryRun: true}); err != nil {
		return err
	}
	if err := r.awaitLogins(ctx, node.Stats); err != nil {
		return err
	}
	d := drain{Progress: app.Progress{Options: r.Options}, node: node, name: table.Safe(was.Node), once: true}
	if _, err := d.run(ctx, pushdapi.DrainOrder{Rate: r.rate}); err != nil {
		return err
	}
	begin := time.Now()
	if err := node.Restart(ctx, pushdapi.RestartOrder{}); err != nil {
		return fmt.Errorf("%w; the node stays drained until you run pushctl undrain", err)
	}
	for lacks := "is still stopping"; lacks != ""; lacks = missing(ctx, node, was) {
		if time.Since(begin) > r.wait {
			return fmt.Errorf("after %s, the node %s: see its log", r.wait, lacks)
		}
		d.Tell(d.name + "  " + lacks)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(drainLook):
		}
	}
	r.done = append(r.done, restarted{was.Node, was.Connections.Total, time.Since(begin).Seconds()})
	return nil
}

// awaitLogins holds back the next drain during a lockout that has begun since the first node's restart. Whatever its
// cause, the drained users could not return. An earlier lockout may be the reason for the restart.
func (r *restart) awaitLogins(ctx context.Context, stats func(context.Context) (*pushdapi.Stats, error)) error {
	if len(r.were) == 0 || refusedLogins(r.were[0]) != nil {
		return nil
	}
	progress := app.Progress{Options: r.Options}
	for begin := time.Now(); ; {
		is, err := stats(ctx)
		if err != nil {
			return err
		}
		incident := refusedLogins(is)
		if incident == nil || incident.Severity != pushdapi.SeverityCritical {
			return nil
		}
		if time.Since(begin) > r.wait {
			return fmt.Errorf("not drained, because %s: see pushctl status", table.Safe(incident.Message))
		}
		progress.Tell("waiting, because " + table.Safe(incident.Message))
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(drainLook):
		}
	}
}

// refusedLogins returns the fleet's largest incident of refused logins, or nil.
func refusedLogins(s *pushdapi.Stats) *pushdapi.Incident {
	for _, incident := range cmp.Or(s.Impact, &pushdapi.Impact{}).Incidents {
		if incident.Code == "connects_refused" {
			return &incident
		}
	}
	return nil
}

// missing says what a node that restarts does not have again; "" when it is back.
func missing(ctx context.Context, node *pushdapi.Client, was *pushdapi.Stats) string {
	linked := func(s *pushdapi.Stats) int {
		return len(slices.DeleteFunc(slices.Clone(s.Links), func(l pushdapi.Link) bool { return l.Silent }))
	}
	switch is, err := node.Stats(ctx); {
	case err != nil:
		return "still does not respond"
	case is.State != "serving" || is.UptimeSeconds > is.At.Sub(was.At).Seconds():
		return "is still " + table.Safe(is.State)
	case was.Follow.Connected && !is.Follow.Connected:
		return "is still waiting for its keepers"
	case linked(is) < min(linked(was), max(1, len(is.Links))): // a gateway may have left meanwhile
		return "is still waiting for other nodes"
	case was.Inbox != nil && was.Inbox.Ready && is.Inbox != nil && !is.Inbox.Ready:
		return "is still waiting for the store"
	case replicaBehind(was, is):
		return "is still waiting for its replica to catch up"
	}
	return ""
}

func (r *restart) lines() (lines []string) {
	for _, n := range r.done {
		lines = append(lines, fmt.Sprintf("%s drained %s and was back after %s", table.Safe(n.Node), units.Plural(n.Connections, "connection"), units.Seconds(n.Seconds)))
	}
	return lines
}
