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
		UsageText: "pushctl revoke USER [--group GROUP | --login SID [--for TIME]] [--lift]",
		Description: `Without options, the nodes refuse all tokens that the user has now, and the user's clients reconnect with new tokens. With --group, the user leaves that group and no longer follows it, until a later token names the group. With --login, only the tokens with that "sid" claim are refused. "pushctl user" shows the revocations, and "pushctl kick --bar" bans a user.

  pushctl revoke u-88121
  pushctl revoke u-88121 --group room:7
  pushctl revoke u-88121 --group room:7 --lift`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "group", Usage: "remove the user from `GROUP`"},
			&cli.StringFlag{Name: "login", Usage: "end the login whose tokens have the claim sid=`SID`"},
			&cli.DurationFlag{Name: "for", Value: time.Hour, Usage: "with --login, also refuse later tokens of that login for `TIME`"},
			&cli.BoolFlag{Name: "lift", Usage: "undo the revocation, so that the earlier tokens count again"},
		},
		Action: e.On(1, 1, revoke),
	}
}

func revoke(o *app.Options, c *cli.Context) error {
	switch {
	case c.IsSet("group") && c.IsSet("login"):
		return app.Usagef("revoke: give either --group or --login, not both")
	case c.Args().First() == "" || c.IsSet("group") && c.String("group") == "" || c.IsSet("login") && c.String("login") == "":
		return app.Usagef("revoke: a name is empty: give the user, and the group or sid")
	case c.IsSet("for") && (!c.IsSet("login") || c.Bool("lift") || c.Duration("for") <= 0):
		return app.Usagef("revoke: --for needs --login and a positive time; to ban a user, run pushctl kick --user USER --bar TIME")
	}
	nodes, err := o.Clients(c.Context)
	if err != nil {
		return err
	}
	// Nodes that are no fleet have a record each.
	a := app.Ask(c.Context, nodes, func(ctx context.Context, node *pushdapi.Client) (pushdapi.Kicked, error) {
		return revokeOn(ctx, c, node)
	})
	if len(a.Vals) == 0 {
		return a.Err()
	}
	result := revoked{User: c.Args().First(), Lifted: c.Bool("lift"), UnansweredNodes: a.Vals[0].UnansweredNodes}
	for _, k := range a.Vals {
		result.Connections += k.Kicked + k.Unanswered
		result.UnansweredNodes = slices.DeleteFunc(result.UnansweredNodes, func(node string) bool { return !slices.Contains(k.UnansweredNodes, node) })
	}
	failed := a.Err()
	if failed == nil && len(result.UnansweredNodes) > 0 {
		failed = app.Partial(fmt.Errorf("no response from %s: the change is not in force there yet; repeat the command", table.Safe(strings.Join(result.UnansweredNodes, ", "))))
	}
	text := fmt.Sprintf("revoked for %s, with %s", table.Safe(result.User), units.Plural(result.Connections, "open connection"))
	if result.Lifted {
		text = "lifted for " + table.Safe(result.User)
	}
	return cmp.Or(o.Print(app.One(result, func() []string { return []string{text} })), failed)
}

// revoked is the document of revoke.
type revoked struct {
	User            string   `json:"user"`
	Lifted          bool     `json:"lifted"`
	Connections     int      `json:"connections"` // that were closed, or have left the group
	UnansweredNodes []string `json:"unanswered_nodes,omitempty"`
}

func revokeOn(ctx context.Context, c *cli.Context, node *pushdapi.Client) (pushdapi.Kicked, error) {
	user, lift := c.Args().First(), c.Bool("lift")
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
