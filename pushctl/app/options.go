package app

import (
	"context"
	"errors"
	"os"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/textlist"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// globalFlags work before and after the command.
func globalFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringSliceFlag{Name: "node", Usage: "use the node at `ADDR`, which is a socket path, a host:port, the https:// URL of the node's API, or the node's name; repeatable (PUSHCTL_NODE; default: this machine's node)"},
		&cli.StringSliceFlag{Name: "keeper", Usage: "use the keepers at `ADDR`, a comma-separated list of socket paths, host:port pairs or URLs (PUSHCTL_KEEPER; default: this machine's keeper)"},
		&cli.StringFlag{Name: "keeper-ca", Usage: "verify keepers and nodes with the PEM CA certificates in `FILE` (PUSHCTL_KEEPER_CA)"},
		&cli.StringFlag{Name: "token-file", Usage: "authenticate with the token in `FILE` (or put the token itself in PUSHCTL_TOKEN)"},
		&cli.BoolFlag{Name: "stale", Usage: "read from any keeper, even without a leader; the data may be out of date"},
		&cli.StringFlag{Name: "context", Usage: "use the keepers and nodes of context `NAME` in ~/.config/pushctl/config.toml"},
		ChoiceFlag("output", "print the output as `FORMAT`: table (the default), wide, json, ndjson or csv", "table", []string{"table", "wide", "json", "ndjson", "csv"}, "o"),
		&cli.BoolFlag{Name: "json", Usage: "same as -o json"},
		&cli.DurationFlag{Name: "timeout", Usage: "wait up to `TIME` for a response (default: 5s)", Value: 5 * time.Second},
		ChoiceFlag("color", "choose `WHEN` to use colour: auto, always or never (NO_COLOR is honoured)", "auto", []string{"auto", "always", "never"}),
	}
}

// Options are the global flags, checked.
type Options struct {
	*Env
	Format  string
	Timeout time.Duration
	For     time.Duration // how long to watch; 0 is until interrupted
	Style   table.Style
	Named   []string // nodes asked for; nil is the default places
	all     bool     // those of a fleet, whom its keepers know
	find    *finder
}

// Options reads the global flags of a command that asks nodes.
func (e *Env) Options(c *cli.Context) (*Options, error) {
	o, err := e.Rendering(c)
	if err != nil {
		return nil, err
	}
	return o, o.chooseNodes()
}

// chooseNodes takes those to ask from what is given.
func (o *Options) chooseNodes() (err error) {
	f, env := o.find, o.Getenv("PUSHCTL_NODE")
	o.Named, err = chooseNodes(f.nodes, f.context, env, o.config)
	f.listed = len(f.nodes) == 0 && (f.context != "" || env == "")
	if errors.Is(err, errFleet) {
		o.all, err = true, nil
	}
	return err
}

// On is the action of a command that asks nodes: it reads the global flags and
// checks the number of arguments.
func (e *Env) On(least, most int, f func(*Options, *cli.Context) error) cli.ActionFunc {
	return action(e.Options, least, most, f)
}

// Here is the same of a command that does not ask those nodes.
func (e *Env) Here(least, most int, f func(*Options, *cli.Context) error) cli.ActionFunc {
	return action(e.Rendering, least, most, f)
}

func action(read func(*cli.Context) (*Options, error), least, most int, f func(*Options, *cli.Context) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		o, err := read(c)
		if err != nil {
			return err
		}
		if err := WantArgs(c, least, most); err != nil {
			return err
		}
		return f(o, c)
	}
}

func (e *Env) config() (*config, error) { return readConfig(configPath(e.Getenv)) }

// Rendering reads the global flags that are not about whom to ask.
func (e *Env) Rendering(c *cli.Context) (*Options, error) {
	o := &Options{Env: e, Format: c.String("output"), Timeout: c.Duration("timeout"), For: c.Duration("for"), find: &finder{given: givenBy(c), ctx: c.Context}}
	if c.Bool("json") {
		o.Format = "json"
	}
	if o.Timeout <= 0 {
		return nil, Usagef("--timeout %s: expected a positive duration, for example 5s", o.Timeout)
	}
	switch c.String("color") {
	case "auto":
		o.Style.Color = e.Terminal && e.Getenv("NO_COLOR") == "" && e.Getenv("TERM") != "dumb"
	case "always":
		o.Style.Color = true
	}
	if e.Terminal {
		o.Style.Width, _ = e.Size()
	}
	if o.ForPeople() {
		o.Env = e.forPeople()
	}
	return o, nil
}

// ForPeople says whether the output is a screen rather than data.
func (o *Options) ForPeople() bool { return o.Format == "table" || o.Format == "wide" }

// Wide says whether all columns are wanted.
func (o *Options) Wide() bool { return o.Format == "wide" }

// Clients returns one client for each node to ask.
func (o *Options) Clients(ctx context.Context) ([]*pushdapi.Client, error) {
	if o.all {
		return o.everybody()
	}
	addrs := o.Named
	if addrs == nil {
		addr, err := findNode(ctx, defaultNodes(o.Getenv, os.Geteuid()))
		if err != nil {
			return nil, err
		}
		addrs = []string{addr}
	}
	var cs []*pushdapi.Client
	for _, a := range addrs {
		cs = append(cs, o.Client(a))
	}
	return cs, nil
}

// SplitList reads a,b,c or a JSON array.
func SplitList(s string) []string { return textlist.SplitAtCommas(s) }

// Several are the values of a flag that may be repeated. Each may be a list
// as for SplitList, unless there is a file of that name.
func Several(c *cli.Context, flag string) []string {
	var out []string
	for _, v := range c.StringSlice(flag) {
		_, isArray := textlist.Array(v)
		if _, err := os.Stat(v); err == nil || !isArray && !strings.Contains(v, ",") {
			out = append(out, v)
			continue
		}
		out = append(out, SplitList(v)...)
	}
	return out
}

// Flags joins flags and lists of them.
func Flags(first []cli.Flag, more ...any) []cli.Flag {
	out := first
	for _, m := range more {
		switch m := m.(type) {
		case []cli.Flag:
			out = append(out, m...)
		case cli.Flag:
			out = append(out, m)
		}
	}
	return out
}
