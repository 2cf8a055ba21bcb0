package setup

import (
	"cmp"
	"regexp"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/fleet"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

func listCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "list the join tokens that can still be used", UsageText: "pushctl invite list",
		Description: "  pushctl invite list",
		Action: e.OnFleet(0, 0, keeperapi.RoleAdmin, func(f *app.Fleet, c *cli.Context) error {
			tokens, err := f.JoinTokens(c.Context)
			if err != nil {
				return err
			}
			return f.Print(app.Rows(tokens, func() []string { return joinTokenLines(f, tokens) }))
		}),
	}
}

func joinTokenLines(f *app.Fleet, tokens []keeperapi.JoinToken) []string {
	if len(tokens) == 0 {
		return []string{"no usable join tokens exist"}
	}
	g := &table.Grid{Columns: []table.Column{{Head: "ID"}, {Head: "FOR"}, {Head: "EXPIRES"}, {Head: "CREATED BY", Flex: true}}}
	for _, t := range tokens {
		creator := "unknown"
		if t.Creator != nil {
			creator = t.Creator.Who
		}
		invited := cmp.Or(string(t.Role), "host")
		if t.Shadow {
			invited = "shadow"
		}
		if t.Gateway {
			invited = "gateways"
		}
		g.Rows = append(g.Rows, []table.Text{{S: table.Safe(t.ID)}, {S: table.Safe(invited)},
			{S: t.Expires.Go().Local().Format(time.DateTime)}, {S: table.Safe(creator)}})
	}
	return g.Lines(f.Style.Columns(f.Wide()), f.Style)
}

func revokeCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "revoke", Usage: "revoke a join token", UsageText: "pushctl invite revoke ID|TOKEN [--remove]",
		Description: `Pass an ID from "pushctl invite list", or the join token itself. The command lists the gateways that have joined with the token. They keep their rights, but cannot return once they are retired.

If a token for gateways has leaked, add --remove. It locks all these machines out, replaces the fleet's secret, and names the secrets that you must replace. Their clients reconnect to the other nodes, so start gateways with a new token first if you need the capacity.

  pushctl invite revoke 3f9a1c07be52
  pushctl invite revoke 3f9a1c07be52 --remove`,
		Flags:  append(fleet.RotationFlags(), &cli.BoolFlag{Name: "remove", Usage: "also remove the gateways that have joined with the token"}),
		Action: e.OnFleet(1, 1, keeperapi.RoleAdmin, revoke),
	}
}

var idForm = regexp.MustCompile(`^[0-9a-f]{12}$`)

// joinTokenID accepts an ID or a whole token. It refuses other text, which could put a secret into a URL.
func joinTokenID(text string) (string, error) {
	if idForm.MatchString(text) {
		return text, nil
	}
	token, err := parseToken(text)
	if err != nil {
		return "", app.Usagef("invite revoke: expected an ID from pushctl invite list, or a whole join token")
	}
	return keeperapi.Invitation{Hash: keeperapi.HashToken(token.secret)}.ID(), nil
}
