package bench

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/quantity"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/swarm"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// Bench puts load on a node.
func Bench(e *app.Env) *cli.Command { return withPeers(e, peers{}) }

func withPeers(e *app.Env, p peers) *cli.Command {
	return &cli.Command{
		Name: "bench", Category: "experiment", Usage: "load-test a node or a test fleet",
		UsageText: "pushctl bench COMMAND [FLAG]…",
		Description: `Latency is measured from the time at which a message was scheduled to be sent. The results therefore include any delay caused by a stall of the node or the load generator. If a run is invalid, the command says so and exits with status 1. Except with "users", the target node must have a loopback address. A node that may have real users needs --test-fleet. Ctrl-C ends a run early and still prints the report.

  pushctl bench soak --conns 10000 --rate 1000/s --for 60s`,
		Subcommands: []*cli.Command{
			benchUsers(e, p), benchFlood(e), benchMsggen(e), benchSoak(e), benchBroadcast(e), benchKeeper(e, p), benchFloor(e, p), benchCompare(e), benchDemo(e),
		},
	}
}

func benchFlood(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "flood", Usage: "open many connections and keep them open",
		UsageText: "pushctl bench flood [--conns N] [--for TIME]",
		Description: `This command first prints the resources that the run needs, and refuses to start if the machine's limits are too low. During the run, it prints the numbers of open connections, closed connections and received messages every second.

  pushctl bench flood --conns 15000 --ramp 2000/s --profile fast,slow=1%,stalled=0.5% --for 60s`,
		Flags: app.Flags(clientFlags(10_000), reportFlag(),
			&cli.DurationFlag{Name: "for", Usage: "keep the connections open for `TIME`; 0 means until interrupted", Value: time.Minute}),
		Action: benchAction(e, func(b *benchRun) (*Report, error) {
			cl, err := b.clients()
			if err != nil {
				return nil, err
			}
			return RunFlood(b.Context.Context, b.out, b.target, Load{Clients: cl, For: b.Duration("for"), Report: reportName(b.Context)})
		}),
	}
}

func benchMsggen(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "msggen", Usage: "publish at a steady rate to connected users",
		UsageText: "pushctl bench msggen [--rate R] [--for TIME]\npushctl bench msggen --num N --interval TIME --count N",
		Description: `The second form sends messages in batches. The --num flag sets the size of a batch, --interval sets the time between batches, and --count sets the total number of messages.

  pushctl bench msggen --rate 1000/s --arrivals poisson --users 10000 --choice zipf --for 60s
  pushctl bench msggen --num 100 --interval 10ms --count 100000`,
		Flags: app.Flags(publishFlags("1000/s"), reportFlag(), testFleetFlag(),
			&cli.IntFlag{Name: "users", Usage: "publish to `N` users, named u-0, u-1 and so on", Value: 10_000},
			&cli.IntFlag{Name: "num", Usage: "send `N` messages at a time", Value: 1},
			&cli.DurationFlag{Name: "interval", Usage: "send a batch at intervals of `TIME`, instead of using --rate"},
			&cli.Int64Flag{Name: "count", Usage: "stop after `N` messages"},
			&cli.DurationFlag{Name: "for", Usage: "stop after `TIME`; 0 runs until --count is reached or until interrupted"}),
		Action: benchAction(e, func(b *benchRun) (*Report, error) {
			p, err := b.publish()
			if err != nil {
				return nil, err
			}
			p.Users, p.Burst, p.Count = b.Int("users"), b.Int("num"), b.Int64("count")
			if every := b.Duration("interval"); every > 0 {
				p.Rate = float64(max(p.Burst, 1)) / every.Seconds()
			}
			return RunMsggen(b.Context.Context, b.out, b.target, Load{Publish: p, For: b.Duration("for"), Report: reportName(b.Context)})
		}),
	}
}

func benchSoak(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "soak", Usage: "load the node with connections and messages",
		UsageText: "pushctl bench soak [--conns N] [--rate R] [--for TIME]",
		Description: `With --report NAME, the command writes NAME.json, NAME.html and NAME.png. With "--rate max", it publishes as fast as the clients can receive, and reports how many messages the node delivers per second of CPU time.

  pushctl bench soak --conns 10000 --rate 1000/s --for 60s
  pushctl bench soak --rate max --for 10s`,
		Flags: app.Flags(clientFlags(10_000), publishFlags("1000/s"), reportFlag(), allowFlags(),
			&cli.DurationFlag{Name: "for", Usage: "publish for `TIME`", Value: time.Minute},
			&cli.BoolFlag{Name: "pipeline", Usage: "same as --rate max"}),
		Action: benchAction(e, func(b *benchRun) (*Report, error) {
			cl, err := b.clients()
			if err != nil {
				return nil, err
			}
			p, err := b.publish()
			if err != nil {
				return nil, err
			}
			if b.Bool("pipeline") {
				p.Rate = 0
			}
			return RunSoak(b.Context.Context, b.out, b.target, Load{Clients: cl, Publish: p, For: b.Duration("for"), Report: reportName(b.Context)})
		}),
	}
}

func benchBroadcast(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "broadcast", Usage: "measure broadcasts, alone and during other traffic",
		UsageText: "pushctl bench broadcast [--conns N]",
		Description: `This benchmark measures the CPU time per million deliveries, and how long a broadcast takes to reach the last client. It also measures how broadcasts affect concurrent messages to individual users.

  pushctl bench broadcast --conns 10000 --bytes 256`,
		Flags: app.Flags(clientFlags(10_000), reportFlag(), allowFlags(),
			app.SizeFlag("bytes", "send `N` bytes of data in each broadcast", 256),
			&cli.IntFlag{Name: "rounds", Usage: "send `N` broadcasts of each kind", Value: 10},
			&cli.StringFlag{Name: "rate", Usage: "also send `R` unicast messages per second", Value: "2000/s"}),
		Action: benchAction(e, func(b *benchRun) (*Report, error) {
			cl, err := b.clients()
			if err != nil {
				return nil, err
			}
			rate, err := app.ParseRate(b.String("rate"))
			if err != nil {
				return nil, app.Misuse(err)
			}
			return RunBroadcast(b.Context.Context, b.out, b.target, Broadcast{Clients: cl, Rounds: b.Int("rounds"),
				Bytes: b.Int("bytes"), Rate: rate, Size: 200, Report: reportName(b.Context)})
		}),
	}
}

func benchFloor(e *app.Env, p peers) *cli.Command {
	return &cli.Command{
		Name: "floor", Usage: "compare the node with a minimal baseline server",
		UsageText: "pushctl bench floor [--conns N] [--rates R,R]",
		Description: `The baseline server uses one thread, one epoll instance and one write per message. The two servers alternate, so that noise on the machine affects both equally. Compare the ratios, not the absolute numbers.

  pushctl bench floor --conns 9000 --rates 100/s,1000/s,10000/s --rounds 6`,
		Flags: app.Flags(clientFlags(9_000), reportFlag(), allowFlags(),
			&cli.StringFlag{Name: "rates", Usage: "measure at the rates `R,R,…`, in messages per second", Value: "1000/s"},
			app.SizeFlag("size", "send `N` bytes of data in each message", 200),
			app.SizeFlag("bytes", "send `N` bytes of data in each broadcast; 0 skips broadcasts", 256),
			&cli.IntFlag{Name: "rounds", Usage: "run `N` rounds with each server", Value: 6},
			&cli.DurationFlag{Name: "phase", Usage: "run each phase for `TIME`", Value: 4 * time.Second}),
		Action: benchAction(e, func(b *benchRun) (*Report, error) {
			cl, err := b.clients()
			if err != nil {
				return nil, err
			}
			f := Floor{Clients: cl, Size: b.Int("size"), Cast: b.Int("bytes"), Rounds: b.Int("rounds"),
				Phase: b.Duration("phase"), Report: reportName(b.Context)}
			for _, s := range splitRates(b.String("rates")) {
				rate, err := app.ParseRate(s)
				if err != nil || rate == 0 {
					return nil, app.Usagef("--rates %s: expected rates such as 100/s,1000/s (full speed is always measured)", b.String("rates"))
				}
				f.Rates = append(f.Rates, rate)
			}
			if p.floor == nil {
				return nil, p.fromSource(b.Context)
			}
			return p.floor(b.Context.Context, b.out, b.target, f)
		}),
	}
}

func benchCompare(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "compare", Usage: "compare two reports",
		UsageText: "pushctl bench compare A.json B.json",
		Description: `If both reports have per-second samples, a 95 % confidence interval of the ratio shows whether the difference exceeds the noise.

  pushctl bench compare before.json after.json`,
		Action: e.On(2, 2, func(o *app.Options, c *cli.Context) (err error) {
			var rs [2]*Report
			for i := range rs {
				if rs[i], err = ReadReport(c.Args().Get(i)); err != nil {
					return err
				}
			}
			both := Compare(c.Args().Get(0), rs[0], c.Args().Get(1), rs[1])
			if o.ForPeople() {
				return both.WriteText(o.Out)
			}
			return o.Print(&app.View{Docs: []any{both}, Rows: app.Anys(both.Rows)})
		}),
	}
}

func benchDemo(e *app.Env) *cli.Command {
	return app.StopAfter(&cli.Command{
		Name: "demo", Usage: "generate light demo traffic until interrupted",
		UsageText: "pushctl bench demo",
		Description: `This command connects demo clients over every transport. One client is slow, one is stalled, and a fifth come and go.

  pushctl bench demo &
  pushctl top --by wait -w`,
		Flags: app.Flags([]cli.Flag{addrFlag(), testFleetFlag()},
			&cli.IntFlag{Name: "conns", Usage: "open `N` connections", Value: 50},
			&cli.StringFlag{Name: "rate", Usage: "publish `R` messages per second", Value: "200/s"}),
		Action: benchAction(e, func(b *benchRun) (*Report, error) {
			rate, err := app.ParseRate(b.String("rate"))
			if err != nil || rate == 0 {
				return nil, app.Usagef("--rate %s: expected a number per second such as 200/s", b.String("rate"))
			}
			return nil, RunDemo(b.Context.Context, b.out, b.target, Demo{Conns: b.Int("conns"), Rate: rate})
		}),
	})
}

func addrFlag() cli.Flag {
	return &cli.StringFlag{Name: "addr", Usage: "connect to the client listener at `ADDR`, which must be a loopback address (default: the node's listener)"}
}

func clientFlags(conns int) []cli.Flag {
	return []cli.Flag{
		addrFlag(), testFleetFlag(),
		&cli.IntFlag{Name: "conns", Aliases: []string{"n"}, Usage: "open `N` connections", Value: conns},
		&cli.StringFlag{Name: "ramp", Usage: "open `R` connections per second; \"max\" opens thousands at once", Value: "5000/s"},
		&cli.BoolFlag{Name: "tls", Usage: "connect with wss:// or https://, without verifying the certificate; this is the default if the node has only TLS listeners"},
		&cli.StringFlag{Name: "proto", Aliases: []string{"protocol"}, Usage: "use this `MIX` of transports, such as \"ws,sse=10%\"; the transports are ws, sse, stream and poll", Value: "ws"},
		&cli.StringFlag{Name: "profile", Usage: "use this `MIX` of client behaviours, such as \"fast,slow=1%\"; the behaviours are fast, slow, stalled, half-open, silent and churn", Value: "fast"},
		app.WholeFlag{IntFlag: &cli.IntFlag{Name: "slow-bytes", Usage: "make slow clients read `N` bytes per second", Value: 200}, Dimension: quantity.ByteRate},
		&cli.DurationFlag{Name: "churn", Usage: "make clients with the \"churn\" behaviour reconnect after `TIME` on average", Value: 10 * time.Second},
		&cli.BoolFlag{Name: "reconnect", Usage: "reconnect after the node closes a connection"},
		&cli.StringFlag{Name: "unshare", Usage: "give each worker its own descriptor table: auto, on or off", Value: "auto"},
		&cli.IntFlag{Name: "workers", Usage: "run `N` event loops for the clients; 0 chooses the number automatically"},
	}
}

func publishFlags(rate string) []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "rate", Usage: "publish `R` messages per second; \"max\" publishes as fast as possible", Value: rate},
		&cli.StringFlag{Name: "arrivals", Usage: "choose how the `GAPS` between messages are distributed: \"constant\" or \"poisson\"", Value: "constant"},
		&cli.StringFlag{Name: "choice", Usage: "pick users with this `DISTRIBUTION`: \"uniform\", \"zipf\", or zipf with an exponent, as in \"zipf=1.2\"", Value: "uniform"},
		app.SizeFlag("size", "send `N` bytes of data in each message", 200),
		&cli.IntFlag{Name: "window", Usage: "with --rate max, keep `N` messages in flight; 0 chooses the number automatically"},
	}
}

func reportFlag() cli.Flag {
	return &cli.StringFlag{Name: "report", Usage: "write the report to `NAME`.json, NAME.html and NAME.png; \"none\" writes no files"}
}

// reportName returns the name of the report's files, or "" for none.
func reportName(c *cli.Context) string {
	if name := c.String("report"); name != "none" {
		return name
	}
	return ""
}

func allowFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "allow-invalid", Usage: "exit with status 0 even if the load generator fell behind or missed its rate"},
		&cli.BoolFlag{Name: "allow-loss", Usage: "exit with status 0 even if there were delivery errors"},
	}
}

// benchRun is one bench command being obeyed.
type benchRun struct {
	*cli.Context
	out    *Out
	target *Target
}

// benchAction finds the node, runs f and prints its report. Lines for people
// go to standard error when the output is data.
func benchAction(e *app.Env, f func(*benchRun) (*Report, error)) cli.ActionFunc {
	return e.On(0, 0, func(o *app.Options, c *cli.Context) error {
		nodes, err := o.Clients(c.Context)
		if err != nil {
			return err
		}
		if c.Duration("for") < 0 {
			return app.Usagef("--for %s: expected a positive duration, such as 60s", c.Duration("for"))
		}
		if len(nodes) > 1 {
			return app.Usagef("bench tests one node at a time; select the node with --node")
		}
		b := &benchRun{Context: c, out: &Out{Progress: o.Out, Now: o.Now}}
		if !o.ForPeople() {
			b.out.Progress = o.Err
		}
		// A broadcast to a million takes longer than a question.
		node := pushdapi.New(nodes[0].Addr(), pushdapi.Options{Timeout: max(o.Timeout, 10*time.Second), UserAgent: "pushctl-bench"})
		defer node.Close()
		addr, byTLS := c.String("addr"), c.Bool("tls")
		if addr == "" && app.FlagOf(c, "addr") != nil {
			if _, err := NewTarget("", node); err != nil { // before it is asked
				return app.Misuse(err)
			}
			if addr, byTLS, err = app.GateOf(c.Context, node, byTLS); err != nil {
				return err
			}
		}
		if b.target, err = NewTarget(addr, node); err != nil {
			return app.Misuse(err)
		}
		if byTLS {
			b.target.TLS = &tls.Config{InsecureSkipVerify: true} // the node is on this machine
		}
		stats, err := node.Stats(c.Context)
		if err != nil {
			return fmt.Errorf("cannot reach a node at %s: %w; start a node (make run) or select one with --node", node.Addr(), err)
		}
		if err := checkTestNode(c, stats); err != nil {
			return err
		}
		r, err := f(b)
		if r == nil || err != nil {
			return err
		}
		if !o.ForPeople() { // people have read it already
			err = o.Print(&app.View{Docs: []any{r}, Rows: app.Anys(r.Figures)})
		}
		return cmp.Or(err, r.Err(c.Bool("allow-invalid"), c.Bool("allow-loss")))
	})
}

func testFleetFlag() cli.Flag {
	return &cli.BoolFlag{Name: "test-fleet", Usage: "confirm that the nodes serve no real users"}
}

// checkTestNode refuses a node that may have real users, unless the operator says that it has none. A node that does not
// authenticate its clients serves only its own machine.
func checkTestNode(c *cli.Context, s *pushdapi.Stats) error {
	var sign string
	public := slices.IndexFunc(s.Clients, func(addr string) bool { return !app.IsLoopback(addr) || slices.Contains(s.ClientsProxy, addr) })
	switch {
	case c.Bool("test-fleet") || s.Auth.Mode == "none" || s.Auth.Mode == "":
		return nil
	case public >= 0:
		sign = "accepts clients from other machines at " + s.Clients[public]
	case s.Users > 0:
		sign = "has users online"
	case len(s.Links) > 0:
		sign = "is linked to other nodes"
	default:
		return nil
	}
	return app.Usagef("node %s %s, and this load could harm real users: add --test-fleet if there are none", table.Safe(s.Node), table.Safe(sign))
}

// clients reads the flags about connections.
func (b *benchRun) clients() (Clients, error) {
	c := Clients{Unshare: b.String("unshare")}
	c.Conns = b.Int("conns")
	rate, err := app.ParseRate(b.String("ramp"))
	if err != nil {
		return c, app.Usagef("--ramp %s: expected connections per second such as 500/s, or max", b.String("ramp"))
	}
	if c.Rate = rate; rate == 0 {
		// More at once than these would wait for their own processor. Who is sent
		// away comes back.
		c.Rate, c.HandshakesMax, c.TriesMax = 1e9, 2000, 100
	}
	if c.Protos, err = swarm.ParseMix(b.String("proto"), push.ParseProto); err != nil {
		return c, app.Misuse(fmt.Errorf("--proto: %w", err))
	}
	if c.Profiles, err = swarm.ParseMix(b.String("profile"), swarm.ParseProfile); err != nil {
		return c, app.Misuse(fmt.Errorf("--profile: %w", err))
	}
	switch c.Unshare {
	case "auto", "on", "off":
	default:
		return c, app.Usagef("--unshare %s: expected auto, on or off", c.Unshare)
	}
	c.SlowBytes, c.ChurnMean = b.Int("slow-bytes"), b.Duration("churn")
	c.Reconnect, c.Workers = b.Bool("reconnect"), b.Int("workers")
	return c, nil
}

// publish reads the flags about messages.
func (b *benchRun) publish() (Publish, error) {
	rate, err := app.ParseRate(b.String("rate"))
	if err != nil {
		return Publish{}, app.Misuse(err)
	}
	return Publish{Rate: rate, Arrivals: b.String("arrivals"), Choice: b.String("choice"),
		Size: b.Int("size"), Window: b.Int("window"), Seed: 1}, nil
}

// splitRates splits a list of rates at its commas. A comma inside a rate with a unit, as in 1,500/s, groups thousands.
func splitRates(list string) (rates []string) {
	for _, part := range strings.SplitAfter(list, "/s,") {
		part = strings.TrimSuffix(part, ",")
		if _, err := app.ParseRate(part); err == nil && strings.HasSuffix(part, "/s") {
			rates = append(rates, part)
		} else {
			rates = append(rates, strings.Split(part, ",")...)
		}
	}
	return rates
}
