package fleet

import (
	"context"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Drain sends the clients of a node to the others.
func Drain(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "drain", Category: "change", Usage: "move a node's clients to other nodes gradually",
		UsageText: "pushctl drain [NODE] [--rate N/s]",
		Description: `The node reports that it is not ready, so that load balancers send it no new clients. It then asks its clients to reconnect elsewhere, at the rate given with --rate, or at a tenth of it while logins wait on other nodes. If a client does not leave within the time set by "drain.window", its connection is closed with code 1012. Messages are still delivered during the drain. The node stays drained until you run "pushctl undrain", or until the node stops or restarts. Ctrl-C does not cancel the drain; run the command again to see its progress.

  pushctl drain gw-1
  pushctl drain gw-1 --rate 2000/s
  pushctl undrain gw-1`,
		Flags: []cli.Flag{rateFlag()},
		Action: e.On(0, 1, func(o *app.Options, c *cli.Context) error {
			rate, err := readRate(c)
			if err != nil {
				return err
			}
			node, err := oneNode(o, c)
			if err != nil {
				return err
			}
			d := drain{Progress: app.Progress{Options: o}, node: node, name: table.Safe(app.NodeName(c.Context, node))}
			end, err := d.run(c.Context, pushdapi.DrainOrder{Rate: rate})
			if err != nil {
				return err
			}
			return o.Print(app.One(&end, func() []string {
				return []string{fmt.Sprintf("%s drained in %s; it accepts clients again after pushctl undrain %s or a restart", d.name, units.Seconds(end.Seconds), d.name)}
			}))
		}),
	}
}

func rateFlag() cli.Flag {
	return &cli.StringFlag{Name: "rate", Usage: "ask clients to reconnect elsewhere at a rate of `N/s`", Value: fmt.Sprintf("%d/s", pushdapi.DrainRate)}
}

func readRate(c *cli.Context) (float64, error) {
	rate, err := app.ParseRate(c.String("rate"))
	if err == nil && rate == 0 {
		return 1e6, nil // max
	}
	if err != nil {
		return 0, app.Usagef("%s: %v", app.Short(c.Command), err)
	}
	return rate, nil
}

// oneNode is the node that the command names, or the only one.
func oneNode(o *app.Options, c *cli.Context) (*pushdapi.Client, error) {
	nodes, err := o.Clients(c.Context)
	if err == nil && c.NArg() > 0 {
		nodes, err = app.Called(c.Context, nodes, c.Args().First())
	}
	if err != nil {
		return nil, err
	}
	if len(nodes) != 1 {
		return nil, app.Usagef("%s: there are %d nodes: give the name of one node", app.Short(c.Command), len(nodes))
	}
	return nodes[0], nil
}

// drain follows a node that sends its clients away.
type drain struct {
	app.Progress
	node *pushdapi.Client
	name string
	once bool // it is over when as many were asked as there were, though they come back
}

// drainLook is how often a drain is asked for.
const drainLook = 250 * time.Millisecond

// run begins a drain, or joins one, and returns when it is over.
func (d *drain) run(ctx context.Context, order pushdapi.DrainOrder) (now pushdapi.Drain, err error) {
	now, err = d.node.Drain(ctx, order)
	switch {
	case err != nil:
		return now, fmt.Errorf("%s: %w", d.name, err)
	case now.Again:
		fmt.Fprintf(d.Err, "%s is already %s at %s; the rate is unchanged\n", d.name, now.State, units.Rate(now.Rate))
	}
	for !now.Done() && !(d.once && now.Asked >= now.Of) {
		d.tell(&now)
		select {
		case <-ctx.Done():
			return now, d.left(ctx, &now)
		case <-time.After(drainLook):
		}
		next, err := d.node.Draining(ctx)
		switch {
		case ctx.Err() != nil:
			return now, d.left(ctx, &now)
		case err != nil:
			return now, fmt.Errorf("%s: %w", d.name, err)
		case next.State == pushdapi.DrainNone && now.State == pushdapi.DrainAll:
			return now, fmt.Errorf("%s: the drain was cancelled by another command; the node still has %s", d.name, units.Plural(next.Connections, "connection"))
		case next.State != pushdapi.DrainNone:
			now = next
		default:
			return now, nil
		}
	}
	return now, nil
}

// tell shows how far it is: in place, or now and then a line.
func (d *drain) tell(now *pushdapi.Drain) {
	line := fmt.Sprintf("%s  %s of %s left, %s asked to leave at %s, ETA %s", d.name, units.Count(now.Connections), units.Count(now.Of),
		units.Count(now.Asked), units.Rate(now.Rate), units.Seconds(float64(int64(float64(now.Connections)/now.Rate)+1)))
	d.Tell(line)
}

// left says how things stand when somebody goes away from a drain.
func (d *drain) left(ctx context.Context, now *pushdapi.Drain) error {
	fmt.Fprintf(d.Err, "%s continues to drain, with %s left\n  show progress     pushctl drain %s\n  cancel the drain  pushctl undrain %s\n",
		d.name, units.Plural(now.Connections, "connection"), d.name, d.name)
	return ctx.Err()
}

// Undrain has a node take clients again.
func Undrain(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "undrain", Category: "change", Usage: "end a drain, so that the node accepts clients again",
		UsageText: "pushctl undrain [NODE]", Description: "Clients that the node has already asked to reconnect elsewhere will still leave. All other clients stay connected.\n\n  pushctl undrain gw-1",
		Action: e.On(0, 1, func(o *app.Options, c *cli.Context) error {
			node, err := oneNode(o, c)
			if err != nil {
				return err
			}
			was, err := node.Undrain(c.Context)
			if err != nil {
				return err
			}
			return o.Print(app.One(&was, func() []string {
				name := table.Safe(was.Node)
				if was.State == pushdapi.DrainNone {
					return []string{name + " was not draining"}
				}
				return []string{fmt.Sprintf("%s accepts clients again, and still has %s", name, units.Plural(was.Connections, "connection"))}
			}))
		}),
	}
}
