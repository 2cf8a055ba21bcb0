package app

import (
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

// toys are commands that do nothing.
func toys() []*cli.Command {
	text := func(name string, aliases ...string) cli.Flag { return &cli.StringFlag{Name: name, Aliases: aliases} }
	act := func(*cli.Context) error { return nil }
	return []*cli.Command{
		{Name: "stats", Flags: []cli.Flag{WatchFlag(&Seconds{})}, Action: act},
		{Name: "top", Flags: []cli.Flag{text("by"), text("n"), WatchFlag(&Seconds{})}, Action: act},
		{Name: "conn", Flags: []cli.Flag{WatchFlag(&Seconds{})}, Action: act},
		{Name: "send", Flags: []cli.Flag{&cli.DurationFlag{Name: "ttl"}, &cli.Uint64Flag{Name: "count"}, SizeFlag("size", "", 0)}, Action: act},
		{Name: "own", Flags: []cli.Flag{text("node")}, Action: act},
		{Name: "knob", Subcommands: []*cli.Command{{Name: "set", Action: act, Flags: []cli.Flag{text("why"), &cli.BoolFlag{Name: "dry-run"}}}}},
	}
}

func toyApp() *cli.App {
	app := New(Blank())
	app.Commands = append(toys(), app.Commands...)
	return app
}

func TestArrange(t *testing.T) {
	f := func(in, want string) {
		t.Helper()
		l, err := arrange(toyApp(), strings.Fields(in))
		got := strings.Join(l.sorted("pushctl"), " ")
		if err != nil || got != "pushctl "+want {
			t.Errorf("arrange(%q) = %q, %v; want %q", in, got, err, "pushctl "+want)
		}
	}
	f("stats", "stats")
	f("stats -o json", "-o=json stats")
	f("stats --json --node a --node=b", "--json --node=a --node=b stats")
	f("-o json stats", "-o=json stats")
	f("top -n 4 --by wait", "top -n=4 --by=wait")
	f("--timeout 3s top --by wait --color never", "--timeout=3s --color=never top --by=wait")
	f("knob set a.b 5 --why x", "knob set --why=x -- a.b 5")
	f("knob set --why x a.b 5 --dry-run", "knob set --why=x --dry-run -- a.b 5")
	f("knob --json set a.b 5", "--json knob set -- a.b 5")
	f("send u -5", "send -- u -5")
	f("send u -", "send -- u -")
	f("send u -- --ttl", "send -- u --ttl")
	f("send u x --ttl 5s", "send --ttl=5s -- u x")
	f("send u x --ttl=1d12h", "send --ttl=36h0m0s -- u x")
	f("send --count 10,000 --count 010 --count 0xff --size 4Ki", "send --count=10000 --count=10 --count=0xff --size=4096")
	// -w may stand without its value.
	f("stats -w", "stats -w=1")
	f("stats -w 2", "stats -w=2")
	f("stats -w 500ms", "stats -w=500ms")
	f("top -w --by wait", "top -w=1 --by=wait")
	f("conn -w 1.2.3", "conn -w=1 -- 1.2.3")
	f("top --watch=3", "top --watch=3")
	// A value is taken as it is, even one that looks like a flag.
	f("knob set a.b 5 --why -x", "knob set --why=-x -- a.b 5")
}

func TestArrangeHelp(t *testing.T) {
	f := func(in, name string) {
		t.Helper()
		l, err := arrange(toyApp(), strings.Fields(in))
		if err != nil || !l.help || l.name() != name {
			t.Errorf("arrange(%q): help %v of %q, %v; want help of %q", in, l.help, l.name(), err, name)
		}
	}
	f("--help", "pushctl")
	f("-h top", "pushctl top")
	f("top -h --by wait", "pushctl top")
	f("help knob set", "pushctl knob set")
	f("knob set --help", "pushctl knob set")
}

func TestInnerFlagsWinOverGlobalOnes(t *testing.T) {
	app := toyApp()
	l, err := arrange(app, []string{"--node", "a", "own", "--node", "b"})
	if got := strings.Join(l.sorted("pushctl"), " "); err != nil || got != "pushctl --node=a own --node=b" {
		t.Errorf("arrange = %q, %v", got, err)
	}
}
