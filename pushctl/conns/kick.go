package conns

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// Kick closes connections.
func Kick(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "kick", Category: "change", Usage: "close one connection, or all connections of a user",
		UsageText: "pushctl kick ID|USER\npushctl kick --user USER [--bar TIME]",
		Description: `ID is a connection ID as printed by "pushctl top". If there are several nodes, write it as NODE/ID. The client gets close code 4001, which tells it not to reconnect automatically. Use --user for a user who may be offline, or whose name looks like an ID.

  pushctl kick 3.1f20.2
  pushctl kick u-88121
  pushctl kick --user u-88121 --bar 10m`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "user", Usage: "close every connection of `USER`"},
			&cli.DurationFlag{Name: "bar", Aliases: []string{"for"}, Usage: "ban USER for `TIME`; 0 lifts the ban"},
			app.ExactFlag(),
		},
		Action: e.On(0, 1, kick),
	}
}

func kick(o *app.Options, c *cli.Context) error {
	user, target := c.String("user"), c.Args().First()
	ref, notConn := app.ParseConn(target)
	switch {
	case user == "" && target == "":
		return app.Usagef("kick: no target given: use pushctl kick ID, or pushctl kick USER")
	case user != "" && target != "":
		return app.Usagef("kick: give either an argument or --user, not both")
	case errors.Is(notConn, app.ErrNoNodeName):
		return app.Misuse(notConn)
	case notConn == nil && c.IsSet("bar"):
		return app.Usagef("kick: --bar applies only to users: run pushctl kick --user USER --bar TIME")
	}
	if err := app.CheckNames(c, "user"); err != nil {
		return err
	}
	nodes, err := o.Clients(c.Context)
	if err != nil {
		return err
	}
	if notConn == nil {
		return kickConn(c.Context, o, nodes, ref)
	}
	if user == "" { // a mistyped ID must not pass as a user who is offline
		user = target
		_, err = findUser(c.Context, nodes, user, notConn)
		if err != nil {
			return err
		}
	}
	var bar *time.Duration
	if c.IsSet("bar") {
		bar = new(c.Duration("bar"))
	}
	return kickUser(c.Context, o, nodes, user, bar)
}

// kicked is the document of kick.
type kicked struct {
	pushdapi.Kicked
	Conn string `json:"conn,omitempty"`
	User string `json:"user,omitempty"`
}

// kickAttempts limits the calls for a user. Each waits a second for a node that does not respond, and a node that
// was just upgraded responds after about that time.
const kickAttempts = 3

// kickUser also keeps the user away for a time, if one is given.
func kickUser(ctx context.Context, o *app.Options, nodes []*pushdapi.Client, user string, bar *time.Duration) error {
	k := kicked{User: user}
	var failed error
	for attempt := 0; attempt == 0 || attempt < kickAttempts && len(k.UnansweredNodes) > 0; attempt++ {
		a := app.Ask(ctx, nodes, func(ctx context.Context, c *pushdapi.Client) (on pushdapi.Kicked, err error) {
			if bar != nil {
				on, err = c.BarUser(ctx, user, *bar)
			} else {
				on, err = c.KickUser(ctx, user)
			}
			if app.IsNotFound(err) {
				err = nil
			}
			return on, err
		})
		if failed = a.Err(); len(a.Vals) == 0 {
			return failed
		}
		k.Unanswered, k.UnansweredNodes = 0, a.Vals[0].UnansweredNodes
		for _, on := range a.Vals {
			k.Kicked.Kicked += on.Kicked
			k.Unanswered += on.Unanswered
			k.UnansweredNodes = slices.DeleteFunc(k.UnansweredNodes, func(node string) bool { return !slices.Contains(on.UnansweredNodes, node) })
		}
	}
	if failed == nil && len(k.UnansweredNodes) > 0 {
		failed = app.Partial(fmt.Errorf("no response from %s: the user may still be connected there; repeat the command", table.Safe(strings.Join(k.UnansweredNodes, ", "))))
	}
	text := fmt.Sprintf("kicked %s of %s", units.Plural(int64(k.Kicked.Kicked), "connection"), table.Safe(user))
	switch {
	case k.Unanswered > 0:
		text += fmt.Sprintf("; %d more will be closed when their busy event loop responds", k.Unanswered)
	case k.Kicked.Kicked == 0 && failed == nil:
		text = table.Safe(user) + " has no connection"
	}
	if bar != nil && *bar > 0 {
		text += fmt.Sprintf(", and banned the user for %s", units.Seconds(bar.Seconds()))
	}
	return cmp.Or(o.Print(app.One(k, func() []string { return []string{text} })), failed)
}

// kickConn closes a connection on the one node that has it. Nodes that are no
// fleet number their connections alike, so that an id may be on several.
func kickConn(ctx context.Context, o *app.Options, nodes []*pushdapi.Client, ref app.ConnRef) error {
	nodes, err := ref.Among(ctx, nodes)
	if err != nil {
		return err
	}
	id, holder := ref.Id, nodes[0]
	var silent error
	if len(nodes) > 1 {
		a := app.Ask(ctx, nodes, func(ctx context.Context, c *pushdapi.Client) (*pushdapi.Conn, error) { return c.Conn(ctx, id) })
		silent = a.Known()
		if len(a.Vals) == 0 {
			return app.GoneHint(silent)
		}
		if len(a.Vals) > 1 {
			var on []string
			for _, c := range a.Vals {
				on = append(on, fmt.Sprintf("%s of %s", table.ConnID(c.Node, id), table.Safe(c.User)))
			}
			return app.Usagef("connection ID %s exists on several nodes: give one of %s, or select a node with --node", id, strings.Join(on, ", "))
		}
		holder = nodes[a.From[0]]
	}
	if err := holder.KickConn(ctx, id); err != nil {
		if app.IsNotFound(err) {
			return app.GoneHint(err)
		}
		return app.Silence(holder.Addr(), err)
	}
	k := kicked{Kicked: pushdapi.Kicked{Kicked: 1}, Conn: id}
	return cmp.Or(o.Print(app.One(k, func() []string { return []string{"kicked " + id} })), silent)
}
