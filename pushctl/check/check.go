// Package check tests a fleet from outside, as its clients use it.
package check

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/dialaddr"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/hostname"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

const (
	idleMax     = 10 * time.Minute // less than pushdapi.CheckLifetime
	parallelMax = 16               // addresses that are tested at once
)

// Check tests the path that clients take.
func Check(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "check", Category: "inspect", Usage: "test from outside that clients receive messages",
		UsageText: "pushctl check [URL] [--idle TIME] [--origin ORIGIN] [--tls13-only]",
		Description: `This command connects to each node, and through the public URL if you give one. On every transport it receives a message, resumes, and receives a 60 KB message. Each step may take as long as --timeout. For a failed step, it names the likely cause, such as a firewall, a certificate or a proxy. It needs the right to operate and to publish, but no client token.

The exit code is 0 if all tests pass, 1 if a test fails, and 3 if no test fails but some could not run.

  pushctl check
  pushctl check http://127.0.0.1:7400 --idle 1s
  pushctl check -o json`,
		Flags: []cli.Flag{
			&cli.DurationFlag{Name: "idle", Usage: "leave a connection to URL idle for `TIME`; 0 skips this test", Value: 30 * time.Second},
			&cli.StringFlag{Name: "origin", Usage: "connect as a web page on `ORIGIN`, such as https://app.example.com, and test CORS"},
			&cli.BoolFlag{Name: "tls13-only", Usage: "do not require that URL accepts TLS 1.2"},
		},
		Action: e.On(0, 1, run),
	}
}

func run(o *app.Options, c *cli.Context) error {
	idle := c.Duration("idle")
	if idle < 0 || idle > idleMax {
		return app.Usagef("--idle %s: expected 0 to 10m", idle)
	}
	public, err := parseURL(c.Args().First())
	if err != nil {
		return err
	}
	nodes, err := o.FleetClients(c.Context)
	if err != nil {
		return err
	}
	grant := pushdapi.CheckGrant{Secret: rand.Text()}
	answers := app.Ask(c.Context, nodes, func(ctx context.Context, node *pushdapi.Client) (*target, error) {
		return nodeTarget(ctx, node, grant, o.Timeout)
	})
	targets := answers.Vals
	if len(targets) == 0 {
		return answers.Err()
	}
	if public != nil {
		targets = append([]*target{{url: public, api: targets[0].api, grant: grant, timeout: o.Timeout, idle: idle, tls12: !c.Bool("tls13-only")}}, targets...)
		for _, node := range targets[1:] {
			targets[0].clients += node.clients
		}
	}
	for _, t := range targets {
		t.origin = dialaddr.Normalize(hostname.ToASCII(c.String("origin")))
	}
	addresses := testAll(c.Context, targets)
	if c.Context.Err() != nil {
		return errInterrupted
	}
	for _, silent := range answers.Silent {
		addresses = append(addresses, address{Node: silent.Addr, Tests: []result{skipped(app.Cause(silent.Err))}, silent: true})
	}
	r := newReport(addresses)
	// A failure is reported at once, unless it only shows that this machine has no direct way to the nodes.
	if targets[0].idle > 0 && states[addresses[0].rank()] == stateOK && !hasBadNode(addresses) {
		return testIdle(c.Context, o, targets[0], addresses)
	}
	return r.finish(o, r.lines())
}

var errInterrupted = errors.New("the check was interrupted")

// testIdle adds the slow test to the first address. People get the other results before it begins.
func testIdle(ctx context.Context, o *app.Options, public *target, addresses []address) error {
	if o.ForPeople() {
		r := newReport(addresses)
		note := fmt.Sprintf("The test of an idle connection takes %s. Skip it with --idle 0.", public.idle)
		err := o.Print(app.One(r, func() []string { return append(r.lines(), "", note) }))
		if err != nil {
			return err
		}
	}
	idle := public.exercise(ctx, "idle")
	if ctx.Err() != nil {
		return errInterrupted
	}
	addresses[0].Tests = append(addresses[0].Tests, idle)
	r := newReport(addresses)
	return r.finish(o, address{URL: addresses[0].URL, Tests: []result{idle}}.lines())
}

func testAll(ctx context.Context, targets []*target) []address {
	addresses := make([]address, len(targets))
	slots := make(chan struct{}, parallelMax)
	var running sync.WaitGroup
	for i, t := range targets {
		slots <- struct{}{}
		running.Go(func() {
			addresses[i] = t.test(ctx)
			addresses[i].Tests = append(addresses[i].Tests, t.storeResults()...)
			addresses[i].peers = len(t.links)
			addresses[i].cutOff = slices.ContainsFunc(t.links, func(l pushdapi.Link) bool { return !l.Carries() })
			<-slots
		})
	}
	running.Wait()
	return addresses
}

// parseURL returns the URL of /connect at a public address, or nil for an empty text.
func parseURL(text string) (*url.URL, error) {
	if text == "" {
		return nil, nil
	}
	u, err := pushdapi.PublicURL(text)
	if err != nil {
		return nil, app.Usagef("%s: expected a URL such as https://push.example.com", text)
	}
	return u, nil
}

// nodeTarget registers the check's credential with a node, and finds the node's client address.
func nodeTarget(ctx context.Context, node *pushdapi.Client, grant pushdapi.CheckGrant, timeout time.Duration) (*target, error) {
	stats, err := node.Stats(ctx)
	if err != nil {
		return nil, err
	}
	// A node is dialed by an address that its certificate need not name.
	t := &target{node: stats.Node, api: node, grant: grant, timeout: timeout, tls: &tls.Config{InsecureSkipVerify: true}}
	t.problems, t.clients = stats.Problems, stats.Connections.Total-stats.Connections.Handshaking
	t.links = stats.Links
	if stats.Auth.Mode != "none" {
		err = node.GrantCheck(ctx, grant)
	}
	if err != nil {
		return nil, err
	}
	addr, secure, err := app.GateOfStats(node, preferPublic(*stats), false)
	network, apiAddr, _ := pushdapi.Target(node.Addr())
	switch {
	case len(stats.Clients) == 0:
		t.skip = "the node reports no client address"
	case err != nil:
		t.skip = "the node accepts only the PROXY protocol, so only the proxy's URL can be tested"
	case network == "tcp" && app.IsLoopback(addr) && !app.IsLoopback(apiAddr):
		t.skip = "the node accepts clients only on loopback; run pushctl check --node SOCKET on its host"
	case secure:
		t.url = &url.URL{Scheme: "https", Host: addr, Path: "/connect"}
	default:
		t.url = &url.URL{Scheme: "http", Host: addr, Path: "/connect"}
	}
	return t, nil
}

// preferPublic removes the loopback listeners if another one can be tested.
func preferPublic(s pushdapi.Stats) *pushdapi.Stats {
	public := slices.DeleteFunc(slices.Clone(s.Clients), func(addr string) bool { return app.IsLoopback(addr) || slices.Contains(s.ClientsProxy, addr) })
	if len(public) > 0 {
		s.Clients = public
	}
	return &s
}
