package setup

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// Invite prints a new join token.
func Invite(e *app.Env) *cli.Command {
	life := &app.Span{}
	roles := []string{string(keeperapi.RoleRead), string(keeperapi.RoleOperate), string(keeperapi.RoleAdmin)}
	return &cli.Command{
		Name: "invite", Category: "fleet", Usage: "print a join token for a host, gateways, a shadow or an operator",
		UsageText: "pushctl invite [--gateway | --shadow | --operator ROLE] [--for TIME]\npushctl invite list|revoke",
		Description: `This command prints a token that you pass to "pushctl join". The token can be used once. Anyone who has a host token can add a machine that sees all traffic, so treat it like a password. An unused join token is revoked when the admin token that created it is removed or expires.

A token for gateways belongs in a launch template, and works until it expires or is revoked. ` + gatewayRights + ` It leaves the fleet by itself five minutes after it has gone.

A shadow is a test node for "pushctl tee". It accepts the operators' tokens, but it cannot reach real users and does not count in the fleet's totals.

  pushctl invite
  pushctl invite --gateway --for 180d
  pushctl invite --shadow
  pushctl invite --operator read --for 10m`,
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "gateway", Usage: "invite any number of hosts without a keeper or a replica"},
			&cli.BoolFlag{Name: "shadow", Usage: "invite a host that receives only mirrored traffic"},
			app.ChoiceFlag("operator", "invite an operator instead of a host; `ROLE` is \"read\", \"operate\" or \"admin\"", "", roles),
			&cli.GenericFlag{Name: "for", Usage: "make the token expire after `TIME`, which can be at most 7d, or 365d for gateways (default: 1h, or 90d for gateways)", Value: life},
		},
		Subcommands: []*cli.Command{listCommand(e), revokeCommand(e)},
		Action: e.OnFleet(0, 0, keeperapi.RoleAdmin, func(f *app.Fleet, c *cli.Context) error {
			usual, longest := tokenLife, keeperapi.InvitationMax
			if c.Bool("gateway") {
				usual, longest = gatewayTokenLife, keeperapi.GatewayTokenMax
			}
			if life.D > longest {
				return app.Usagef("--for %s: a join token can be valid for at most %.0fd", life.D, longest.Hours()/24)
			}
			if c.Bool("gateway") && (c.Bool("shadow") || c.String("operator") != "") {
				return app.Usagef("--gateway cannot be combined with --shadow or --operator: remove one of them")
			}
			if c.Bool("shadow") && c.String("operator") != "" {
				return app.Usagef("--shadow cannot be combined with --operator: remove one of them")
			}
			t, err := f.Trust(c.Context)
			if err != nil {
				return err
			}
			if t.Pin == "" {
				return errors.New("this fleet was not created with pushctl init, so it has no join tokens: add hosts manually, and add operators with pushctl keeper tokens add")
			}
			token, record := newToken(keeperapi.Role(c.String("operator")), t.Pin, t.Keepers, f.Now().Add(cmp.Or(life.D, usual)))
			token.shadow = c.Bool("shadow")
			record.Shadow = token.shadow
			token.gateway = c.Bool("gateway")
			record.Gateway = token.gateway
			err = f.Invite(c.Context, record)
			if err != nil {
				return err
			}
			if f.ForPeople() && token.gateway {
				fmt.Fprintf(f.Err, "Pass this token to pushctl join on each gateway. It works until %s, or until you run pushctl invite revoke %s.\nKeep it secret. %s\n",
					record.Expires.Go().Local().Format(time.DateTime), record.ID(), gatewayRights)
			} else if f.ForPeople() {
				fmt.Fprintln(f.Err, expiryLine("Pass this token to pushctl join. It", record.Expires.Go()))
			}
			return f.Print(app.One(map[string]any{"id": record.ID(), "token": token.String(), "expires": record.Expires.Go()}, func() []string { return []string{token.String()} }))
		}),
	}
}
