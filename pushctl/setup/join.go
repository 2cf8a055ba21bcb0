package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/security/pki"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// enrollMax is the least time that a join waits for the keepers, which may be electing a leader.
const enrollMax = 20 * time.Second

// Join adds this machine to a fleet.
func Join(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "join", Category: "fleet", Usage: "join a fleet as a host, a gateway, a shadow or an operator",
		UsageText: "pushctl join TOKEN [--name NAME] [--shard NAME] [--region NAME] [--root DIR] …",
		Description: `With a host token, the command generates this host's private keys, gets its certificates, and configures and starts a node. While the fleet has fewer than three keepers, the host also runs a keeper, a store replica and daily backups. A further host is a spare, which takes over these roles when a host is removed. With a gateway token, the host runs only a node, and adds a suffix to its host name if that is taken. With a shadow token, the host runs only a shadow node for "pushctl tee". With an operator token, the command only saves the fleet's address and credentials as a pushctl context for the current user.

The token contains the addresses of the keepers and identifies their CA. If TOKEN is "-", the token is read from standard input, which keeps it out of the process list. If the command is interrupted, run it again with the same token.

  pushctl join pf1.host.…
  pushctl join - --name gw-4 --address gw-4.example
  pushctl join - --shard eu-1 --region eu`,
		Flags: append(hostFlags(), &cli.StringFlag{Name: "shard", Usage: "hold a replica of the shard `NAME` (default: main)"}),
		Action: e.Here(1, 1, func(o *app.Options, c *cli.Context) error {
			text := c.Args().First()
			if text == "-" {
				b, err := textfile.ReadTextArgument("-", o.In, textfile.BytesMax)
				if err != nil {
					return err
				}
				text = string(b)
			}
			t, err := parseToken(text)
			if err != nil {
				return app.Misuse(err)
			}
			if c.IsSet("shard") && t.gateway {
				return app.Usagef("a gateway holds no replica: leave out --shard")
			}
			if c.Bool("adopt") && (t.operator || t.shadow || t.gateway) {
				return app.Usagef("--adopt needs a host token: create one with pushctl invite")
			}
			if (c.IsSet("shard") || c.IsSet("region")) && (t.operator || t.shadow) {
				return app.Usagef("--shard and --region need a host token: create one with pushctl invite")
			}
			if t.operator {
				return joinOperator(o, c, t)
			}
			return joinHost(o, c, t)
		}),
	}
}

// enroll sends the token's secret only to a keeper with the pinned CA.
func enroll(ctx context.Context, o *app.Options, t joinToken, r keeperapi.EnrollRequest) (*keeperapi.Enrolled, error) {
	client := keeperapi.NewClient(t.keepers, keeperapi.ClientOptions{TLS: pki.Pinned(t.pin), Timeout: max(o.Timeout, enrollMax), UserAgent: "pushctl"})
	defer client.Close()
	r.Secret = t.secret
	e, err := client.Enroll(ctx, r)
	switch at := app.List(t.keepers, "or"); {
	case errors.Is(err, pki.ErrForeign):
		return nil, fmt.Errorf("the join token does not belong to the fleet at %s, or that fleet's CA has been replaced: create a new token with pushctl invite", at)
	case app.IsSilence(err):
		return nil, fmt.Errorf("cannot join at %s: %s; check that the keepers are running and that the firewall allows port %s", at, app.KeeperCause(err), keeperapi.Port)
	}
	return e, err
}

func joinHost(o *app.Options, c *cli.Context, t joinToken) error {
	old, err := openHost(c)
	if err != nil {
		return err
	}
	if old.journal.restoring() {
		return errors.New("a restore has not finished on this host: repeat pushctl init --restore, and use the token on another host")
	}
	if err := old.checkMembership(c.Context, o, t, c.Bool("replace")); err != nil {
		return err
	}
	if err := old.retireIfReplaced(c.Context, o); err != nil {
		return err
	}
	h, err := newHost(o, c, func() (string, error) { return identity.AddressTowards(t.keepers) })
	if err != nil {
		return err
	}
	if h.installed == nil {
		if err := h.join(c.Context, o, t, t.gateway && !c.IsSet("name")); err != nil {
			return err
		}
	} else if !h.joinedWith(t) {
		fmt.Fprintf(o.Err, "this host is already in the fleet, so the token was not used; to change its role, first run pushctl nodes remove %s\n", h.Name)
	}
	r, err := h.resume(c.Context, o)
	if err != nil {
		return err
	}
	r.Gateway = t.gateway && h.joinedWith(t)
	if err := h.scheduleBackups(c.Context, r); err != nil {
		return err
	}
	return o.Print(app.One(r, r.lines))
}

// join enrolls the host and writes its files. With rename, it changes a name that is taken.
func (h *host) join(ctx context.Context, o *app.Options, t joinToken, rename bool) error {
	if a := h.adopted; a != nil && a.hasStore() && a.text("shard") == "" && fmt.Sprint(a.values["inbox"]) == "1" {
		return errors.New("this node has a store of its own, which cannot be merged into another: run pushctl init --adopt here, and join the other hosts")
	}
	if err := checkFirewall(ctx, t); err != nil {
		return err
	}
	if err := h.makeKeys(keeperapi.HashToken(t.secret)); err != nil {
		return err
	}
	enrolled, err := enroll(ctx, o, t, keeperapi.EnrollRequest{Applicant: h.Applicant, Adopt: h.adopting})
	if no, ok := errors.AsType[*keeperapi.Error](err); ok && rename && no.Code == keeperapi.CodeExists {
		h.Name = fmt.Sprintf("%.56s-%.6s", h.Name, h.Hash)
		enrolled, err = enroll(ctx, o, t, keeperapi.EnrollRequest{Applicant: h.Applicant})
	}
	if err != nil {
		return err
	}
	if err := h.install(enrolled); err != nil {
		return fmt.Errorf("%w; fix the problem, then repeat the command with the same token", err)
	}
	if enrolled.Keeper != nil && !exists(h.identity(keeper).Path(identity.PassphraseFile)) {
		fmt.Fprintf(o.Err, "this host's backups have a passphrase of their own: save a copy of %s\n", h.passphraseFile())
	}
	return nil
}

func joinOperator(o *app.Options, c *cli.Context, t joinToken) error {
	if c.IsSet("address") || c.IsSet("root") {
		return app.Usagef("this is an operator token, so --address and --root do not apply: create a host token with pushctl invite")
	}
	if err := o.PrepareContext(); err != nil {
		return err
	}
	short, _, _ := strings.Cut(o.Hostname, ".")
	name := cmp.Or(c.String("name"), cmp.Or(o.Getenv("USER"), "operator")+"@"+short)
	token, err := o.TokenFor(t.secret)
	if err != nil {
		return err
	}
	hash := keeperapi.HashToken(token)
	register := func() (*keeperapi.Enrolled, error) {
		return enroll(c.Context, o, t, keeperapi.EnrollRequest{Applicant: keeperapi.Applicant{Name: name, Hash: hash}})
	}
	e, err := register()
	// The default name is taken if this user has joined before. An interrupted join may have spent the token on the second name.
	if no, ok := errors.AsType[*keeperapi.Error](err); ok && !c.IsSet("name") && (no.Code == keeperapi.CodeExists || no.Code == keeperapi.CodeInvitation) {
		name += "-" + hash[:6]
		e, err = register()
	}
	if no, ok := errors.AsType[*keeperapi.Error](err); ok && no.Code == keeperapi.CodeExists {
		return fmt.Errorf("the fleet already has an API token called %s: repeat the command with another --name", name)
	} else if err != nil {
		return err
	}
	saved, err := o.SaveContext(cmp.Or(c.String("context"), e.Settings.Name), e.Node.Keepers, e.Node.Roots, e.Retired, token)
	if err != nil {
		return err
	}
	if err := o.SupersedeContext(c.Context, saved); err != nil {
		return err
	}
	return o.Print(app.One(map[string]any{"token_name": name, "context": saved}, func() []string {
		return []string{contextLine(saved), "The context's API token is named " + name + "."}
	}))
}
