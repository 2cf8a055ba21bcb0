package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Domain reads and changes the list of the fleet's domains.
func Domain(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "domain", Category: "change", Usage: "manage the names whose certificates the keepers renew",
		UsageText: "pushctl domain add|remove|list",
		Description: `Each domain has its own certificate from its own ACME server.

  pushctl domain add eu.example.com
  pushctl domain list`,
		Subcommands: []*cli.Command{domainAddCommand(e), domainRemoveCommand(e), domainListCommand(e)},
	}
}

func domainFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "why", Usage: "record `TEXT` as the reason in the history"},
		&cli.BoolFlag{Name: "dry-run", Usage: "check and show the change, but do not record it"},
	}
}

func domainAddCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "add", Usage: "serve a name over HTTPS, or change its issuer",
		UsageText: "pushctl domain add NAME [--acme-directory URL] [--no-wait] …",
		Description: `The command accepts the CA's terms of service, and waits for the certificate. If the CA refuses, the change is undone. The first domain opens port 443.

  pushctl domain add eu.example.com
  pushctl domain add eu.example.com --acme-directory https://ca.example/acme`,
		Flags: slices.Concat(app.IssuerFlags("that of the name, or of the first domain, or Let's Encrypt"), domainFlags(), []cli.Flag{
			&cli.BoolFlag{Name: "no-wait", Usage: "return once the name is recorded; the keepers keep trying if the CA refuses"},
		}),
		Action: e.OnFleet(1, 1, keeperapi.RoleAdmin, domainAdd),
	}
}

func domainAdd(f *app.Fleet, c *cli.Context) error {
	names := app.DomainNames(c.Args().First())
	if len(names) != 1 {
		return app.Usagef("domain add takes one name: repeat the command for each")
	}
	issuer, err := app.ReadIssuer(c)
	if err != nil {
		return err
	}
	answer, err := editDomains(f, c, keeperapi.DomainsRequest{Add: names, Issuer: issuer})
	if err != nil {
		return err
	}
	if c.Bool("dry-run") || c.Bool("no-wait") {
		return printDomainEdit(f, c, answer, "recorded; follow the order with pushctl domain list")
	}
	s, err := f.AwaitCertificates(c.Context, names...)
	if _, refused := errors.AsType[*app.OrderError](err); refused && answer.Revision != 0 {
		return undoDomainEdit(c.Context, f, answer, err)
	}
	if err != nil {
		return err
	}
	n := s.Names[slices.Index(s.Domains, names[0])]
	return printDomainEdit(f, c, answer, fmt.Sprintf("%s has a certificate until %s, and renews it at %s", n.Name, table.DomainTime(n.Expires), table.DomainTime(n.Next)))
}

// undoDomainEdit puts the earlier record back in force after a failed order.
func undoDomainEdit(ctx context.Context, f *app.Fleet, answer *keeperapi.DomainsAnswer, cause error) error {
	knobs := slices.DeleteFunc(slices.Clone(answer.Knobs), isCertificates) // an addition changes only their labels
	back := keeperapi.Rollback{To: answer.Revision - 1, Knobs: knobs, IfRev: &answer.Revision}
	ask := keeperapi.Ask{Why: "the order of the certificate failed", WaitMS: waitDefault.Milliseconds()}
	_, err := app.AskWithNode(ctx, f, func() (*keeperapi.Answer, error) {
		return f.Client.Rollback(ctx, keeperapi.RollbackRequest{Rollback: back, Ask: ask})
	})
	if err != nil {
		return fmt.Errorf("%w; the change is still recorded (%w); to undo it, run %s", cause, err, undoCommand(answer))
	}
	return fmt.Errorf("%w; the change was undone", cause)
}

func isCertificates(knob string) bool { return knob == keeperapi.ConfigPrefix+configitem.Certificates }

func domainRemoveCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "remove", Usage: "stop serving names, and delete their certificates",
		UsageText: "pushctl domain remove NAME… [--force] [--dry-run] [--why TEXT]",
		Description: `Clients cannot connect to the names again. Open connections stay, unless no certificate is left: then port 443 and its connections close, and the fleet returns to plain HTTP.

  pushctl domain remove eu.example.com`,
		Flags: append(domainFlags(), &cli.BoolFlag{Name: "force", Usage: "remove the last certificate, although this closes HTTPS"}),
		Action: e.OnFleet(1, -1, keeperapi.RoleAdmin, func(f *app.Fleet, c *cli.Context) error {
			answer, err := editDomains(f, c, keeperapi.DomainsRequest{Remove: app.DomainNames(c.Args().Slice()...), Force: c.Bool("force")})
			if err == nil {
				err = printDomainEdit(f, c, answer, "removed")
			}
			if err != nil || c.Bool("dry-run") || !slices.Contains(answer.Knobs, keeperapi.ConfigPrefix+configitem.Settings) {
				return err
			}
			return awaitSettings(c.Context, f, time.Now().Add(settingsWait))
		}),
	}
}

// editDomains has a change checked, shows it, and then records it.
func editDomains(f *app.Fleet, c *cli.Context, r keeperapi.DomainsRequest) (*keeperapi.DomainsAnswer, error) {
	r.Ask = keeperapi.Ask{Why: strings.TrimSpace(c.String("why")), DryRun: true}
	answer, err := f.EditDomains(c.Context, r)
	if err != nil {
		return nil, err
	}
	if f.ForPeople() {
		fmt.Fprintln(f.Out, strings.Join(table.DomainChanges(answer), "\n"))
	}
	f.PrintWarnings(answer.Warnings)
	if c.Bool("dry-run") {
		return answer, nil
	}
	r.DryRun, r.WaitMS = false, waitDefault.Milliseconds()
	return f.EditDomains(c.Context, r)
}

func printDomainEdit(f *app.Fleet, c *cli.Context, answer *keeperapi.DomainsAnswer, outcome string) error {
	return f.Print(app.One(answer, func() []string {
		if c.Bool("dry-run") {
			return []string{"ok  checked; nothing was changed"}
		}
		lines := []string{"ok  " + table.Safe(outcome)}
		if answer.Revision != 0 {
			lines = append(lines, "Undo: "+undoCommand(answer))
		}
		return lines
	}))
}

func undoCommand(answer *keeperapi.DomainsAnswer) string {
	i := slices.IndexFunc(answer.Domains, func(d keeperapi.DomainChange) bool { return d.Change == keeperapi.DomainAdded })
	switch {
	case i >= 0 && len(answer.Domains) == 1:
		return "pushctl domain remove " + table.Safe(answer.Domains[i].Name) + " --force"
	case i >= 0:
		return "pushctl domain remove " + table.Safe(answer.Domains[i].Name)
	}
	// The certificates come first, so that the restored record needs no order.
	var commands []string
	for _, item := range []string{configitem.Certificates, configitem.ACME, configitem.Settings} {
		if slices.Contains(answer.Knobs, keeperapi.ConfigPrefix+item) {
			commands = append(commands, fmt.Sprintf("pushctl config rollback %s r%d", item, answer.Revision-1))
		}
	}
	return strings.Join(commands, " && ")
}

func domainListCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "show the domains, their issuers and their certificates", UsageText: "pushctl domain list",
		Description: "The list also has the other names of the fleet's certificates, which the keepers do not renew.\n\n  pushctl domain list",
		Action: e.OnFleet(0, 0, keeperapi.RoleRead, func(f *app.Fleet, c *cli.Context) error {
			s, err := f.Status(c.Context)
			if err != nil {
				return err
			}
			if s.LeaderID == "" {
				return errors.New("the keepers have no leader, and only the leader knows the state of the domains: see pushctl keeper status")
			}
			all := app.DomainsOf(s.ACME)
			return f.Print(app.Rows(all, func() []string { return table.Domains(all, f.Wide(), f.Style) }))
		}),
	}
}
