package bench

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/quantity"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/bench/users"
	"github.com/pushfleet/pushfleet/pushctl/message"
	"github.com/pushfleet/pushfleet/pushctl/swarm"
)

func benchUsers(e *app.Env, p peers) *cli.Command {
	return &cli.Command{
		Name: "users", Usage: "load a test fleet with realistic users, and check every delivery",
		UsageText: "pushctl bench users --key FILE [--test-fleet] [--users N] [--for TIME] [--step STEP]…",
		Description: `Each user logs in with a token at a random node, has a private group, and is in three rooms of 20 members. A user gets a direct message every 100 s and a stored one every 1,000 s, and a room gets a message every 500 s. Once in 1,000 s, a user leaves for 3 s and resumes. The clients have the timeouts of the JavaScript library. Those on SSE have none, and end for good after an error status, like an EventSource.

After the steady phase, each step disturbs the users, and waits until they have returned. NAME=COMMAND runs a shell command, which finds the steady CPU use of --cgroup in $STEADY_CORES. The steps "cut" and "storm" need no command. They break half and all of the connections, 4,000 a second. The exit status is 1 if a message was lost without a gap.

  pushctl bench users --test-fleet --key client-tokens.key --users 10000
  pushctl bench users --key secret --step cut --step 'upgrade=pushctl upgrade'`,
		Flags: app.Flags(allowFlags(), reportFlag(),
			&cli.StringFlag{Name: "key", Usage: "sign the users' tokens with the private key or shared secret in `FILE`"},
			&cli.StringFlag{Name: "kid", Usage: "use `ID` as the key ID of the tokens"},
			testFleetFlag(),
			&cli.IntFlag{Name: "users", Usage: "run `N` users", Value: 10_000},
			&cli.StringFlag{Name: "ramp", Usage: "let `R` users arrive per second; \"max\" follows the nodes' pace", Value: "1000/s"},
			&cli.DurationFlag{Name: "for", Usage: "run the steady phase for `TIME`", Value: time.Minute},
			&cli.StringSliceFlag{Name: "step", Usage: "then take `STEP`; repeatable"},
			&cli.DurationFlag{Name: "wait", Usage: "give up if users are missing `TIME` after the ramp or a step", Value: 5 * time.Minute},
			&cli.StringFlag{Name: "traffic", Usage: "send `PERCENT` of the usual messages", Value: "100%"},
			&cli.BoolFlag{Name: "no-stored", Usage: "send ordinary messages in place of stored ones"},
			&cli.DurationFlag{Name: "patience", Usage: "imitate simple clients, which give up an attempt after `TIME`, and ignore when the node says to return"},
			&cli.StringFlag{Name: "proto", Usage: "use this `MIX` of transports, such as \"ws,sse=20%,poll=10%\"", Value: "ws"},
			&cli.StringFlag{Name: "asleep", Usage: "let `PERCENT` of the WebSocket clients stop reading for the first 20 s of each step", Value: "0%"},
			&cli.StringFlag{Name: "through", Usage: "connect through the proxy at `IP:PORT`, which must be on this machine"},
			&cli.BoolFlag{Name: "tls", Usage: "connect with wss://, without verifying the certificate"},
			&cli.StringFlag{Name: "source", Usage: "connect from `IP` and the addresses after it, one for every 11,000 users"},
			&cli.StringSliceFlag{Name: "cgroup", Usage: "measure the CPU time and memory of the processes in the control group `DIR`; repeatable"}),
		Action: e.On(0, 0, func(o *app.Options, c *cli.Context) error {
			u, err := usersOf(c)
			if err != nil {
				return err
			}
			if p.gateway != nil {
				err = p.gateway(c, &u)
			} else {
				err = findFleet(o, c, &u)
			}
			if err != nil {
				return err
			}
			out := &Out{Progress: o.Out, Now: o.Now}
			if !o.ForPeople() {
				out.Progress = o.Err
			}
			r, err := RunUsers(c.Context, out, u)
			if r == nil || err != nil {
				return err
			}
			if !o.ForPeople() {
				err = o.Print(&app.View{Docs: []any{r}, Rows: app.Anys(r.Figures)})
			}
			return cmp.Or(err, r.Err(c.Bool("allow-invalid"), c.Bool("allow-loss")))
		}),
	}
}

// usersOf reads the flags that do not depend on the servers.
func usersOf(c *cli.Context) (Users, error) {
	u := Users{For: c.Duration("for"), Wait: c.Duration("wait"), Cgroups: c.StringSlice("cgroup"), Report: reportName(c)}
	u.Options = users.Options{Stored: !c.Bool("no-stored"), Patience: c.Duration("patience")}
	u.Swarm.Conns = c.Int("users")
	var err error
	if u.Ramp, err = app.ParseRate(c.String("ramp")); err != nil {
		return u, app.Usagef("--ramp %s: expected users per second such as 500/s, or max", c.String("ramp"))
	}
	u.Swarm.Rate = u.Ramp
	percent, err := quantity.Between(strings.TrimSuffix(c.String("traffic"), "%"), quantity.Count, 0, 100_000)
	if err != nil {
		return u, app.Usagef("--traffic %s: expected a percentage from 0%% to 100,000%%", c.String("traffic"))
	}
	u.Traffic = percent / 100
	if u.Swarm.Protos, err = swarm.ParseMix(c.String("proto"), push.ParseProto); err != nil {
		return u, app.Usagef("--proto: %v", err)
	}
	if u.Asleep, err = quantity.Share(c.String("asleep")); err != nil {
		return u, app.Usagef("--asleep %s: expected a percentage from 0%% to 100%%", c.String("asleep"))
	}
	if through := c.String("through"); through != "" {
		if u.Swarm.Target, err = netip.ParseAddrPort(through); err != nil || !isOwnAddress(u.Swarm.Target.Addr()) {
			return u, app.Usagef("--through %s: expected an IPv4 address of this machine, and a port", through)
		}
	}
	if source := c.String("source"); source != "" {
		if u.Swarm.Source, err = netip.ParseAddr(source); err != nil || !u.Swarm.Source.Is4() {
			return u, app.Usagef("--source %s: expected an IPv4 address of this machine", source)
		}
	}
	switch {
	case c.String("key") == "":
		return u, app.Usagef("the users need tokens: add --key FILE, such as the client-tokens.key that pushctl init has created")
	case u.Swarm.Conns < 1:
		return u, app.Usagef("--users %d: expected at least 1", u.Swarm.Conns)
	case min(u.For, u.Wait, u.Patience) < 0:
		return u, app.Usagef("--for, --wait and --patience cannot be negative")
	}
	if u.Report != "" {
		if err := app.Writable(u.Report + ".json"); err != nil {
			return u, err
		}
	}
	taken := []string{"arrive", "steady", "check"}
	for _, text := range c.StringSlice("step") {
		name, command, _ := strings.Cut(text, "=")
		switch {
		case !regexp.MustCompile(`^[\w-]+$`).MatchString(name), command == "" && (Step{Name: text}).cuts() == 0:
			return u, app.Usagef("--step %s: expected cut, storm or NAME=COMMAND, as in 'upgrade=pushctl upgrade'", text)
		case slices.Contains(taken, name):
			return u, app.Usagef("--step %s: the run already has a phase with the name %s: choose another name", text, name)
		}
		taken, u.Steps = append(taken, name), append(u.Steps, Step{name, command})
	}
	return u, nil
}

// isOwnAddress reports whether this machine has an IPv4 address.
func isOwnAddress(a netip.Addr) bool {
	c, err := net.ListenUDP("udp4", &net.UDPAddr{IP: a.AsSlice()})
	return err == nil && c.Close() == nil && !a.IsMulticast()
}

// signer returns a function that signs tokens with the key of the flags, and adds the given claims to each.
func signer(c *cli.Context, common map[string]any) (func(map[string]any) (string, error), error) {
	method, key, err := message.ReadKey(c.String("key"))
	if err != nil {
		return nil, err
	}
	common["exp"] = time.Now().Add(c.Duration("for") + 24*time.Hour).Unix()
	return func(claims map[string]any) (string, error) {
		maps.Copy(claims, common)
		claims["iat"] = float64(time.Now().UnixMilli()) / 1000
		token := jwt.NewWithClaims(method, jwt.MapClaims(claims))
		if c.IsSet("kid") {
			token.Header["kid"] = c.String("kid")
		}
		return token.SignedString(key)
	}, nil
}

// findFleet takes the addresses for clients from the nodes themselves, so that a typing mistake cannot aim the load elsewhere.
func findFleet(o *app.Options, c *cli.Context, u *Users) error {
	nodes, err := o.AllClients(c.Context)
	if err != nil {
		return err
	}
	fleet, claims := &users.Fleet{APIs: nodes}, map[string]any{}
	for i, node := range nodes {
		stats, err := node.Stats(c.Context)
		if err != nil {
			return fmt.Errorf("cannot reach the node at %s: %w", node.Addr(), err)
		}
		if stats.Auth.Mode != "jwt" {
			return fmt.Errorf("node %s does not accept client tokens: run it with --auth jwt, or use pushctl bench soak", stats.Node)
		}
		if err := checkTestNode(c, stats); err != nil {
			return err
		}
		for name, value := range map[string]string{"aud": stats.Auth.Audience, "iss": stats.Auth.Issuer} {
			if value != "" {
				claims[name] = value
			}
		}
		listener, secure := u.Swarm.Target, c.Bool("tls")
		if !c.IsSet("through") {
			if listener, secure, err = clientListener(node, stats, secure); err != nil {
				return err
			}
		}
		switch {
		case i > 0 && secure != (u.Swarm.TLS != nil):
			return fmt.Errorf("only some nodes have a listener without TLS: add --tls")
		case secure:
			u.Swarm.TLS = &tls.Config{InsecureSkipVerify: true} // the certificate names the fleet's domain, and not this address
		}
		fleet.Listeners, u.Version = append(fleet.Listeners, listener), stats.Version
		u.Nodes = append(u.Nodes, stats.Node)
	}
	u.Gateway, u.Swarm.Target = fleet, fleet.Listeners[0]
	fleet.Sign, err = signer(c, claims)
	return err
}

func clientListener(node *pushdapi.Client, stats *pushdapi.Stats, wantTLS bool) (listener netip.AddrPort, secure bool, err error) {
	address, secure, err := app.GateOfStats(node, stats, wantTLS)
	if err != nil {
		return listener, false, err
	}
	resolved, err := net.ResolveTCPAddr("tcp4", address)
	if err != nil {
		return listener, false, fmt.Errorf("node %s has no IPv4 address for clients: %w", stats.Node, err)
	}
	return netip.AddrPortFrom(resolved.AddrPort().Addr().Unmap(), resolved.AddrPort().Port()), secure, nil
}
