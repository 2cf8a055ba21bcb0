package status

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

func ack(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "ack", Usage: "acknowledge incidents that are known or intended",
		UsageText: "pushctl status ack [APP] [--code CODE] [--reason TEXT]",
		Description: `An incident stays in "pushctl status" until there is evidence that the users are served again. This command acknowledges the incidents of the application APP, or all incidents. They stay listed while they last, but no longer change the exit code or raise alerts. An incident returns if its share grows by half or by 20 percentage points, or if it recurs after it has ended. Users who are merely missing become the usual level after a day. The timeline records who has acknowledged an incident. Problems of components, such as a node that is down, cannot be acknowledged. The command needs the right to operate.

The exit code is 1 if no incident matches.

  pushctl status ack --reason "the old app is switched off"
  pushctl status ack shop --code clients_blocked`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "code", Usage: "acknowledge only the incidents with this problem `CODE`"},
			&cli.StringFlag{Name: "reason", Usage: "record `TEXT` in the timeline"},
		},
		Action: e.On(0, 1, acknowledge),
	}
}

func acknowledge(o *app.Options, c *cli.Context) error {
	survey, err := o.Survey()
	if err != nil {
		return err
	}
	defer survey.Close()
	view, err := survey.Look(c.Context)
	if err != nil {
		return err
	}
	order := pushdapi.Acknowledgement{App: c.Args().First(), Code: c.String("code"), Reason: c.String("reason")}
	nodes, _ := survey.Responders()
	if len(nodes) == 0 {
		return errors.New("no node is responding: see pushctl status")
	}
	// A node passes the acknowledgement on to the nodes that it reaches, so only separate nodes have more to end.
	ended := []pushdapi.Incident{}
	for _, assessorsOnly := range []bool{true, false} {
		for _, n := range view.Nodes {
			s := n.Stats
			if s == nil || s.Impact == nil || assessorsOnly != (s.Impact.By == s.Node) || !assessorsOnly && len(ended) > 0 ||
				!slices.ContainsFunc(s.Impact.Incidents, func(i pushdapi.Incident) bool { return order.Covers(&i) }) {
				continue
			}
			node := nodes[slices.IndexFunc(nodes, func(r app.Responder) bool { return r.Name == n.Name })]
			more, err := node.Client.Acknowledge(c.Context, order)
			if err != nil {
				return err
			}
			ended = append(ended, more...)
		}
	}
	if len(ended) == 0 {
		return fmt.Errorf("no incident matches: %s; problems of components cannot be acknowledged", openIncidents(view.Nodes))
	}
	out := app.One(ended, func() []string { return table.Acknowledged(ended) })
	out.Rows = app.Anys(ended)
	return o.Print(out)
}

// openIncidents lists the arguments that would select each incident.
func openIncidents(nodes []health.Node) string {
	var all []string
	for _, n := range nodes {
		if n.Stats == nil || n.Stats.Impact == nil {
			continue
		}
		for _, i := range n.Stats.Impact.Incidents {
			all = append(all, strconv.Quote(strings.TrimSpace(i.App+" --code "+i.Code)))
		}
	}
	if all == nil {
		return "none is open"
	}
	slices.Sort(all)
	return "try " + strings.Join(slices.Compact(all), " or ")
}
