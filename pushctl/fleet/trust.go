package fleet

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Trust shows the fleet's CA and hosts.
func Trust(e *app.Env) *cli.Command {
	withTrust := func(do func(*app.Fleet, *keeperapi.Trust) error) cli.ActionFunc {
		return e.OnFleet(0, 0, keeperapi.RoleRead, func(f *app.Fleet, c *cli.Context) error {
			t, err := f.Trust(c.Context)
			if err != nil {
				return err
			}
			return do(f, t)
		})
	}
	return &cli.Command{
		Name: "trust", Category: "fleet", Usage: "show the fleet's CA, its hosts and its key rotations",
		UsageText:   "pushctl trust [ca|update]",
		Description: "  pushctl trust\n  pushctl trust ca > ca.pem",
		Subcommands: []*cli.Command{
			trustCACommand(e),
			{Name: "update", Usage: "refresh the CA and keeper addresses that pushctl has saved", UsageText: "pushctl trust update",
				Description: "\"pushctl status\" and the commands for the keepers do this automatically. This command also reports why it fails.\n\n  pushctl trust update",
				Action: withTrust(func(f *app.Fleet, t *keeperapi.Trust) error {
					name, err := f.UpdateContext(t)
					if err != nil {
						return err
					}
					if name == "" {
						return errors.New("the current context was not created by pushctl init or pushctl join, or has been edited: update it manually with the output of pushctl trust ca")
					}
					return did(f, "updated the context "+name, map[string]any{"context": name, "keepers": t.Keepers})
				})},
		},
		Action: app.OrUnknown("trust", withTrust(func(f *app.Fleet, t *keeperapi.Trust) error {
			return f.Print(app.One(t, func() []string { return trustLines(f, t) }))
		})),
	}
}

func trustCACommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "ca", Usage: "print the CA certificates that back ends need to trust", UsageText: "pushctl trust ca [--retired]",
		Description: `With --retired, the file also works after you restore a backup from before a rotation. Do not use that flag if someone else may have the key of a retired CA.

  pushctl trust ca > ca.pem`,
		Flags: []cli.Flag{&cli.BoolFlag{Name: "retired", Usage: "include the retired CAs"}},
		Action: e.OnFleet(0, 0, keeperapi.RoleRead, func(f *app.Fleet, c *cli.Context) error {
			t, err := f.Trust(c.Context)
			if err != nil {
				return err
			}
			if t.Roots == "" {
				return errors.New("the keepers have no CA, because the fleet was not created with pushctl init")
			}
			roots := t.Roots + t.Issuers
			if c.Bool("retired") {
				roots += t.Retired
			} else if t.Retired != "" {
				fmt.Fprintln(f.Err, "This file does not trust the CA in backups from before the last rotation. Run pushctl backup now, or add --retired.")
			}
			return f.Print(app.One(map[string]string{"roots": roots}, func() []string { return strings.Split(strings.TrimSpace(roots), "\n") }))
		}),
	}
}

func trustLines(f *app.Fleet, t *keeperapi.Trust) []string {
	lines := []string{"secret   " + rotationText(t.Secret)}
	if t.Pin != "" {
		lines = append([]string{"fleet    " + table.Safe(t.Name),
			fmt.Sprintf("CA       %.16s, expires %s; %s", t.Pin, t.CAExpires.Go().Format(time.DateOnly), rotationText(t.CA))}, lines...)
	}
	if t.JoinTokens > 0 {
		lines = append(lines, "unused   "+units.Plural(t.JoinTokens, "join token")+"; see pushctl invite list")
	}
	if len(t.Removed) > 0 {
		lines = append(lines, "removed  "+app.SomeNames(t.Removed))
	}
	if len(t.Hosts) == 0 {
		return lines
	}
	g := &table.Grid{Columns: []table.Column{{Head: "HOST", Key: true}, {Head: "ADDRESS", Flex: true}, {Head: "RUNS"}, {Head: "JOINED"}, {Head: "CERTIFICATES"}}}
	for _, h := range t.Hosts {
		runs, certificates := "node", table.Text{S: "current"}
		if h.Keeper {
			runs = "node, keeper"
		}
		if h.State == keeperapi.HostGateway {
			runs = "gateway"
		}
		if h.Shadow {
			runs = "shadow"
		}
		if !h.UpToDate {
			certificates = table.Text{S: "behind", Mark: table.Bad}
		}
		g.Rows = append(g.Rows, []table.Text{{S: table.Safe(h.Name)}, {S: table.Safe(h.Address)}, {S: runs}, {S: h.Joined.Go().Local().Format(time.DateOnly)}, certificates})
	}
	return append(append(lines, ""), g.Lines(f.Style.Columns(f.Wide()), f.Style)...)
}

func rotationText(r keeperapi.Rotation) string {
	switch {
	case r.Phase == keeperapi.RotationDone && r.Started == 0:
		return "never rotated"
	case r.Phase == keeperapi.RotationDone:
		return "rotated " + r.Started.Go().Local().Format(time.DateTime)
	case len(r.Waiting) == 0:
		return table.Safe(r.Phase)
	}
	return table.Safe(r.Phase) + ", waiting for " + app.SomeNames(r.Waiting)
}
