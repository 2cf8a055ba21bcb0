// Package app is what every command of pushctl stands on: the command line, the
// nodes and keepers that are asked, output in every format, errors that say what
// to do, help and completion. A command is a function that makes one for an
// environment.
package app

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/system/build"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
	"golang.org/x/term"
)

// Command makes a command for an environment.
type Command = func(*Env) *cli.Command

// New is the program with its commands, in the order of the help text, and
// those about the program itself.
func New(e *Env, commands ...Command) *cli.App {
	var cs []*cli.Command
	for _, c := range append(slices.Clone(commands), versionCommand, completionCommand, manCommand) {
		cs = append(cs, c(e))
	}
	app := &cli.App{
		Name: "pushctl", Usage: "inspect and control pushfleet nodes and keepers",
		UsageText:   "pushctl [--node ADDR]… [--keeper ADDR] [-o FORMAT] COMMAND [ARGUMENT]… [FLAG]…",
		Description: "The exit status is 0 on success, 1 on failure, 2 for invalid usage, and 3 for a partial result. A result is partial if some nodes did not respond or have not applied a change, or if a recording is truncated.\n\n  pushctl status             start here: the fleet's problems\n  pushctl top --by wait      the slowest connections\n  pushctl help top           help for one command",
		Commands:    cs, Flags: globalFlags(),
		Writer: e.Out, ErrWriter: e.Err, Reader: e.In,
		HideHelp: true, HideVersion: true, DisableSliceFlagSeparator: true, // see Several
		// Errors are reported once, by run.
		ExitErrHandler: func(*cli.Context, error) {},
		OnUsageError:   usage,
	}
	eachCommand(app.Commands, func(c *cli.Command) {
		c.HideHelp, c.OnUsageError = true, usage
		limitWatch(c)
	})
	return app
}

// usage marks what the flag parser refuses.
func usage(c *cli.Context, err error, _ bool) error { return badValue(c, err) }

// eachCommand visits commands and their subcommands.
func eachCommand(cs []*cli.Command, f func(*cli.Command)) {
	for _, c := range cs {
		f(c)
		eachCommand(c.Subcommands, f)
	}
}

// untilInterrupted returns a context that ends with Ctrl-C, SIGTERM or the loss of the terminal, so that a command
// can undo its changes. Under nohup, a command outlives its terminal.
func untilInterrupted() (context.Context, context.CancelFunc) {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !hangUpIgnored {
		signals = append(signals, syscall.SIGHUP)
	}
	return signal.NotifyContext(context.Background(), signals...)
}

var hangUpIgnored = signal.Ignored(syscall.SIGHUP)

// Run obeys one command line and returns the exit status.
func Run(args []string, e *Env, commands ...Command) int {
	ctx, stop := untilInterrupted()
	defer stop()
	app := New(e, commands...)
	if len(args) > 0 && args[0] == CompleteWord {
		complete(ctx, e, app, args[1:])
		return ExitFine
	}
	err := obey(ctx, e, app, args)
	// Who interrupts has what he wants; so has who closes the pipe (| head).
	if err == nil || (ctx.Err() != nil && errors.Is(err, context.Canceled)) || errors.Is(err, syscall.EPIPE) {
		return ExitFine
	}
	report(e.forPeople().Err, err)
	return ExitCode(err)
}

func obey(ctx context.Context, e *Env, app *cli.App, args []string) error {
	if slices.Equal(args, []string{"--version"}) {
		_, err := fmt.Fprintln(e.Out, versionLine("pushctl", e.ownVersion()))
		return err
	}
	l, err := arrange(app, args)
	if err != nil {
		return err
	}
	if leaf := l.leaf(); l.help || leaf == nil || (leaf.Action == nil && len(leaf.Subcommands) > 0) {
		printHelp(e.forPeople().Out, app, l)
		return nil
	}
	return app.RunContext(ctx, l.sorted(app.Name))
}

// WantArgs checks the number of arguments of a command.
func WantArgs(c *cli.Context, least, most int) error {
	n := c.NArg()
	switch {
	case n < least:
		return Usagef("%s: missing argument: %s", Short(c.Command), useOf(c.Command))
	case most >= 0 && n > most:
		return Usagef("%s: unexpected argument %q: %s", Short(c.Command), c.Args().Get(most), useOf(c.Command))
	}
	return nil
}

// Short is how a command is called, behind the program's own name.
func Short(c *cli.Command) string { return strings.TrimPrefix(c.HelpName, "pushctl ") }

func useOf(c *cli.Command) string { return strings.ReplaceAll(c.UsageText, "\n", " or ") }

// Env is all that a command touches of the world around it.
type Env struct {
	In       io.Reader
	Out, Err io.Writer
	Getenv   func(string) string
	Now      func() time.Time
	Terminal bool              // out is one
	Size     func() (w, h int) // of the terminal
	Hostname string            // "" if it is not known
	Version  string            // of this program
}

// Host is the environment of the running process.
func Host() *Env {
	fd := int(os.Stdout.Fd())
	name, err := os.Hostname()
	if err != nil { // the audit then knows the user only
		name = ""
	}
	return &Env{
		Hostname: name, Version: build.Version,
		In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Getenv: os.Getenv, Now: time.Now,
		Terminal: term.IsTerminal(fd),
		Size: func() (int, int) {
			if w, h, err := term.GetSize(fd); err == nil {
				return w, h
			}
			return 80, 24
		},
	}
}

// forPeople is the environment with letters that its terminal has.
func (e *Env) forPeople() *Env {
	if !onlyASCII(e.Getenv) {
		return e
	}
	plain := *e
	plain.Out, plain.Err = ASCII{e.Out}, ASCII{e.Err}
	return &plain
}

// Data returns the standard output for a backup or an export, which must not be adapted to the terminal's locale.
func (e *Env) Data() io.Writer {
	if a, ok := e.Out.(ASCII); ok {
		return a.Writer
	}
	return e.Out
}

// Blank is an environment that touches nothing.
func Blank() *Env {
	return &Env{In: strings.NewReader(""), Out: io.Discard, Err: io.Discard, Now: time.Now,
		Getenv: func(string) string { return "" }, Size: func() (int, int) { return 80, 24 }}
}

func versionCommand(e *Env) *cli.Command {
	return &cli.Command{
		Name: "version", Category: "more", Usage: "print the versions of pushctl and the nodes",
		UsageText:   "pushctl version",
		Description: "  pushctl version\n  pushctl version -o json",
		Action:      e.On(0, 0, func(o *Options, c *cli.Context) error { return printVersion(c.Context, o) }),
	}
}

// versions is the document of version.
type versions struct {
	Pushctl pushdapi.Version   `json:"pushctl"`
	Nodes   []pushdapi.Version `json:"nodes"`
}

func printVersion(ctx context.Context, o *Options) error {
	v := versions{Pushctl: o.ownVersion(), Nodes: []pushdapi.Version{}}
	lines := []string{versionLine("pushctl", v.Pushctl)}
	nodes, err := o.Clients(ctx)
	if err == nil {
		a := Ask(ctx, nodes, func(ctx context.Context, c *pushdapi.Client) (*pushdapi.Version, error) { return c.Version(ctx) })
		for _, n := range a.Vals {
			v.Nodes = append(v.Nodes, *n)
			lines = append(lines, versionLine("pushd", *n)+"  on "+table.Safe(n.Node))
		}
		err = a.Err()
	}
	// Without a word about nodes, one that does not run is no failure.
	if err != nil && o.Named == nil && !o.all {
		lines, err = append(lines, "no node is running on this machine"), nil
	}
	if perr := o.Print(One(v, func() []string { return lines })); perr != nil {
		return perr
	}
	return err
}

func versionLine(program string, v pushdapi.Version) string {
	s := fmt.Sprintf("%-8s %s  %s", program, table.Safe(v.Version), table.Safe(v.Go))
	if v.Commit != "" {
		s += "  " + table.Safe(v.Commit[:min(12, len(v.Commit))])
	}
	return s
}

// ownVersion reads what the build has stamped into the program.
func (e *Env) ownVersion() pushdapi.Version {
	return pushdapi.Version{Version: e.Version, Commit: build.Commit(), Go: runtime.Version()}
}
