package conns

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Revoke takes rights from a user, or gives them back.
func Revoke(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "revoke", Category: "change", Usage: "revoke a user's tokens, login or group, or lift that",
		UsageText: "pushctl revoke USER [--group GROUP | --login SID [--for TIME]] [--lift]\npushctl revoke --users-file FILE [--column NAME] [--group GROUP] [--lift]",
		Description: `Without options, the nodes refuse all tokens that the user has now, and the user's clients reconnect with new tokens. With --group, the user leaves that group and no longer follows it, until a later token names the group. With --login, only the tokens with that "sid" claim are refused. "pushctl user" shows the revocations, and "pushctl kick --bar" bans a user.

` + app.NamesHelp + `

  pushctl revoke u-88121
  pushctl revoke u-88121 --group room:7
  pushctl revoke u-88121 --group room:7 --lift
  pushctl revoke --users-file leavers.txt --group staff`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "group", Usage: "remove the user from `GROUP`"},
			&cli.StringFlag{Name: "login", Usage: "end the login whose tokens have the claim sid=`SID`"},
			&cli.DurationFlag{Name: "for", Value: 7 * 24 * time.Hour, Usage: "with --login, refuse the tokens of that login for `TIME`, which must cover their lifetime; from 168h on, for as long as a node accepts them"},
			&cli.BoolFlag{Name: "lift", Usage: "undo the revocation, so that the earlier tokens count again"},
		}, app.NameFlags("users")...),
		Action: e.On(0, 1, revoke),
	}
}

func revoke(o *app.Options, c *cli.Context) error {
	switch {
	case c.IsSet("group") && c.IsSet("login"):
		return app.Usagef("revoke: give either --group or --login, not both")
	case c.IsSet("for") && (!c.IsSet("login") || c.Bool("lift") || c.Duration("for") <= 0):
		return app.Usagef("revoke: --for needs --login and a positive time; to ban a user, run pushctl kick --user USER --bar TIME")
	}
	users, err := o.Names(c, "users", c.Args().Slice())
	if err := cmp.Or(err, app.CheckNames(c, "group", "login")); err != nil {
		return err
	}
	nodes, err := o.Clients(c.Context)
	if err != nil {
		return err
	}
	result := revoked{User: c.Args().First(), Lifted: c.Bool("lift"), Users: len(users)}
	var failed error
	for i, user := range users {
		// Nodes that are no fleet have a record each.
		a := app.Ask(c.Context, nodes, func(ctx context.Context, node *pushdapi.Client) (pushdapi.Kicked, error) {
			return revokeOn(ctx, c, node, user)
		})
		if len(a.Vals) == 0 {
			return app.StoppedAt(i, users, a.Err())
		}
		failed = cmp.Or(failed, a.Err())
		result.add(a.Vals)
	}
	if failed == nil && len(result.UnansweredNodes) > 0 {
		failed = app.Partial(fmt.Errorf("no response from %s: the change is not in force there yet; repeat the command", table.Safe(strings.Join(result.UnansweredNodes, ", "))))
	}
	whom := cmp.Or(table.Safe(result.User), units.Plural(len(users), "user"))
	text := fmt.Sprintf("revoked for %s, with %s", whom, units.Plural(result.Connections, "open connection"))
	if result.Lifted {
		text = "lifted the revocation for " + whom + "; a ban or an erasure still applies"
	}
	return cmp.Or(o.Print(app.One(result, func() []string { return []string{text} })), failed)
}

// revoked is the document of revoke.
type revoked struct {
	User            string   `json:"user"` // empty for a file
	Lifted          bool     `json:"lifted"`
	Connections     int      `json:"connections"` // that were closed, or have left the group
	UnansweredNodes []string `json:"unanswered_nodes,omitempty"`
	Users           int      `json:"users"`
}

// add counts the responses for one user. A node is unanswered if none of the responses covers it.
func (r *revoked) add(responses []pushdapi.Kicked) {
	unanswered := slices.Clone(responses[0].UnansweredNodes)
	for _, k := range responses {
		r.Connections += k.Kicked + k.Unanswered
		unanswered = slices.DeleteFunc(unanswered, func(node string) bool { return !slices.Contains(k.UnansweredNodes, node) })
	}
	r.UnansweredNodes = slices.Compact(slices.Sorted(slices.Values(append(r.UnansweredNodes, unanswered...))))
}

func revokeOn(ctx context.Context, c *cli.Context, node *pushdapi.Client, user string) (pushdapi.Kicked, error) {
	lift := c.Bool("lift")
	switch {
	case c.IsSet("group"):
		m, err := node.RevokeGroup(ctx, c.String("group"), user, lift)
		return pushdapi.Kicked{Kicked: m.Connections, Unanswered: m.Unanswered, UnansweredNodes: m.UnansweredNodes}, err
	case c.IsSet("login") && lift:
		return node.EndLogin(ctx, user, c.String("login"), 0)
	case c.IsSet("login"):
		return node.EndLogin(ctx, user, c.String("login"), c.Duration("for"))
	}
	return node.RevokeTokens(ctx, user, lift)
}
