package tee

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/internal/text/quantity"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/experiment"
	"github.com/pushfleet/pushfleet/pushctl/experiment/drive"
	tee "github.com/pushfleet/pushfleet/pushctl/experiment/report"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// teeing is a tee command being obeyed.
type teeing struct {
	*app.Options
	c        *cli.Context
	versions map[string]*pushdapi.Version // by address
	drivers  []*drive.Driver              // that close releases
	notes    []string                     // for the report
}

// onTee is the action of a command that names its nodes itself.
func onTee(e *app.Env, args int, f func(*teeing) error) cli.ActionFunc {
	return e.Here(args, args, withTeeing(f))
}

// onTraffic is the action of a command that takes either a recording or --from.
func onTraffic(e *app.Env, f func(*teeing) error) cli.ActionFunc { return e.Here(0, 1, withTeeing(f)) }

func withTeeing(f func(*teeing) error) func(*app.Options, *cli.Context) error {
	return func(o *app.Options, c *cli.Context) error {
		t := &teeing{Options: o, c: c, versions: map[string]*pushdapi.Version{}}
		defer t.close()
		return f(t)
	}
}

// checkSourceFlags refuses the flags of live traffic for a recording, and the reverse.
func (t *teeing) checkSourceFlags(onlyLive ...string) error {
	recorded := t.c.Args().Present()
	if !recorded && t.c.IsSet("skip") {
		return app.Usagef("--skip applies only to a recording: remove it")
	}
	for _, flag := range append(onlyLive, "from", "sample", "redact") {
		if recorded && t.c.IsSet(flag) {
			return app.Usagef("--%s does not apply to a recording: remove it", flag)
		}
	}
	return nil
}

// close releases the drivers that were not run.
func (t *teeing) close() {
	for _, d := range t.drivers {
		_ = d.Close()
	}
}

// node is the client of the node that a flag names.
func (t *teeing) node(flag, what string) (*pushdapi.Client, error) {
	n, _, err := t.named(flag, what)
	return n, err
}

// named is the same, with what the node calls itself.
func (t *teeing) named(flag, what string) (n *pushdapi.Client, name string, err error) {
	addr := t.c.String(flag)
	if nodes := app.Several(t.c, "node"); addr == "" && flag == "from" && len(nodes) == 1 {
		addr = nodes[0]
	}
	if addr == "" {
		return nil, "", app.Usagef("%s: %s: add --%s ADDR, for example --%s gw-1:7401", app.Short(t.c.Command), what, flag, flag)
	}
	n = t.Client(addr)
	ctx, stop := context.WithTimeout(t.c.Context, t.Timeout)
	defer stop()
	v, err := n.Version(ctx)
	if err != nil {
		s := app.Silence("--"+flag+" "+addr, err)
		return nil, "", app.Advise(s, strings.ReplaceAll(app.Next(s), "pushctl --node", "pushctl "+app.Short(t.c.Command)+" --"+flag))
	}
	t.versions[n.Addr()] = v
	return n, v.Node, nil
}

// asked is what all tees are asked for, without their nodes: nothing is asked of
// anybody before all flags are right. There is no verdict unless the caller
// plans one.
func (t *teeing) asked() (o experiment.Options, err error) {
	o = experiment.Options{Journals: journals(t.Getenv), Mirror: true, Plan: experiment.Plan{AB: t.span("for", 0)}}
	if o.Query, err = t.query(); err == nil {
		o.Allow, err = t.allowed()
	}
	return o, err
}

// allowed are the conditions that do not end it.
func (t *teeing) allowed() ([]string, error) {
	for _, word := range app.Several(t.c, "allow") {
		if !slices.Contains(experiment.Allowable(), word) {
			return nil, app.Usagef("--allow %s: expected one of %s", word, strings.Join(experiment.Allowable(), ", "))
		}
	}
	return app.Several(t.c, "allow"), nil
}

// query is what to mirror.
func (t *teeing) query() (q pushdapi.TeeQuery, err error) {
	q.Sample, err = quantity.Between(t.c.String("sample"), quantity.Percent, 0.01, 100)
	if err != nil {
		return q, app.Usagef("--sample %s: expected a share of users in percent, 0.01%% to 100%%", t.c.String("sample"))
	}
	r, ok := teewire.ParseRedact(t.c.String("redact"))
	if !ok {
		return q, app.Usagef("--redact %s: expected payload, names or off", t.c.String("redact"))
	}
	q.Redact = r
	return q, nil
}

// shadow is the node that flag names, with its driver; clients is the flag of
// its client listener.
func (t *teeing) shadow(flag, clients string, production *pushdapi.Client, o drive.Options) (experiment.Shadow, *drive.Driver, error) {
	n, name, err := t.named(flag, "no shadow node given")
	if err == nil {
		err = experiment.Busy(journals(t.Getenv), n.Addr(), name)
	}
	if err != nil {
		return experiment.Shadow{}, nil, err
	}
	o.Shadow, o.Production = n, production
	if text := t.c.String(clients); text != "" {
		if o.Clients, err = netip.ParseAddrPort(text); err != nil || !o.Clients.Addr().Is4() {
			return experiment.Shadow{}, nil, app.Usagef("--%s %s: expected an IPv4 address and port such as 127.0.0.1:7400", clients, text)
		}
	}
	if o.Amplify == 0 {
		o.Amplify, err = t.amplify()
	}
	if err != nil {
		return experiment.Shadow{}, nil, err
	}
	if o.Token, err = t.tokens(n); err != nil {
		return experiment.Shadow{}, nil, err
	}
	d, err := drive.New(o)
	if err != nil {
		err = fmt.Errorf("--%s: %w", flag, err)
		if !o.Clients.IsValid() && strings.Contains(err.Error(), "no IPv4 client listener") {
			err = app.Advise(err, "  give the address  --"+clients+" IP:PORT")
		}
		return experiment.Shadow{}, nil, err
	}
	return experiment.Shadow{Node: n, Driver: d}, d, nil
}

// amplifyMax bounds --amplify.
const amplifyMax = 1000

func (t *teeing) amplify() (int, error) {
	n := t.c.Int("amplify")
	if n < 1 || n > amplifyMax {
		return 0, app.Usagef("--amplify %d: expected 1 to %d", n, amplifyMax)
	}
	return n, nil
}

// span is the value of a flag that is a time, def if it is not given.
func (t *teeing) span(flag string, def time.Duration) time.Duration {
	if s, ok := t.c.Generic(flag).(*app.Span); ok && s.D > 0 {
		return s.D
	}
	return def
}

// addNamedShadows adds the shadows of --to and --control to o.
func (t *teeing) addNamedShadows(o *experiment.Options, from *pushdapi.Client) error {
	to, d, err := t.shadow("to", "clients", from, drive.Options{Receipts: !o.Mirror, FreshIDs: from == nil})
	if err != nil {
		return err
	}
	o.To, t.drivers = to, append(t.drivers, d)
	if t.c.String("control") == "" {
		return nil
	}
	control, d, err := t.shadow("control", "control-clients", from, drive.Options{Receipts: !o.Mirror, FreshIDs: from == nil})
	if err != nil {
		return err
	}
	o.Control, t.drivers = &control, append(t.drivers, d)
	return nil
}

// run makes an experiment and shows how far it is.
func (t *teeing) run(o experiment.Options) (*tee.Report, error) {
	show := newTeeScreen(t.Options)
	o.Tell, o.Notes = show.tell, t.notes
	r, err := experiment.Run(t.c.Context, o)
	show.close()
	return r, t.hint(err)
}

// hint adds what to do to refusals.
func (t *teeing) hint(err error) error {
	e, ok := errors.AsType[*pushdapi.Error](err)
	switch {
	case ok && e.Status == 409 && e.Code == "busy":
		from := " --from " + app.Quoted(t.c.String("from"))
		return app.Advise(err, "  show the tee      pushctl tee status"+from+"\n  stop the tee      pushctl tee stop"+from)
	case ok && e.Status == 404 && strings.Contains(err.Error(), "knob"):
		return app.Advise(err, "  list knobs        pushctl knob list --local")
	case errors.Is(err, context.DeadlineExceeded):
		return app.Advise(err, "  wait longer       pushctl --timeout 30s …")
	}
	return err
}

// ended is what comes of a tee without a verdict that was stopped, on the screen
// and as exit status: whoever interrupts it has what he wants.
func ended(s *tee.Stop) (lines []string, err error) {
	if s == nil || s.Reason == "" || s.Reason == experiment.StopInterrupted {
		return nil, nil
	}
	return table.Wrap("ended ("+s.Reason+"): "+table.Safe(s.Detail), "  ", table.Columns), app.Told(errors.New(s.Detail))
}

// journals is the folder where experiments note what they change.
func journals(getenv func(string) string) string {
	if dir := getenv("XDG_STATE_HOME"); filepath.IsAbs(dir) {
		return filepath.Join(dir, "pushctl")
	}
	if home := getenv("HOME"); home != "" {
		return filepath.Join(home, ".local", "state", "pushctl")
	}
	return filepath.Join(os.TempDir(), "pushctl-"+strconv.Itoa(os.Getuid()))
}

// secretMin is the least length in bytes that a node takes.
const secretMin = 32

// joinedSecret fetches the secret of a shadow that was set up with pushctl join. It returns nil for other nodes.
func joinedSecret(ctx context.Context, shadow *pushdapi.Client) ([]byte, error) {
	got, err := shadow.TeeSecret(ctx)
	refusal, refused := errors.AsType[*pushdapi.Error](err)
	switch {
	case refused && refusal.Status == 404:
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("get the secret for mirrored clients from %s: %w", shadow.Addr(), err)
	}
	return textfile.SharedSecret([]byte(got.Secret))
}

// secret returns the secret of --secret-file, or else the shadow's own secret, or nil.
func (t *teeing) secret(shadow *pushdapi.Client) ([]byte, error) {
	name := t.c.String("secret-file")
	if name == "" {
		return joinedSecret(t.c.Context, shadow)
	}
	secret, err := textfile.ReadRaw(name)
	if err == nil {
		secret, err = textfile.SharedSecret(secret)
	}
	if err != nil {
		return nil, app.Usagef("--secret-file: %w", err)
	}
	if len(secret) < secretMin {
		return nil, app.Usagef("--secret-file %s: the secret has %d bytes, but a node needs at least %d", name, len(secret), secretMin)
	}
	return secret, nil
}

// tokens makes tokens for mirrored users; nil without a secret.
func (t *teeing) tokens(shadow *pushdapi.Client) (func(drive.Login) string, error) {
	secret, err := t.secret(shadow)
	if secret == nil || err != nil {
		return nil, err
	}
	return drive.Signer{Secret: secret, Audience: t.c.String("audience"), Issuer: t.c.String("issuer")}.Sign, nil
}
