package diagnose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/probe"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// processOf asks a node where it runs and finds its process here. A node of
// another host is refused with what to run there: probes need root, and no root
// is lent through a node.
func processOf(c *cli.Context, node *pushdapi.Client) (int, error) {
	v, err := node.Version(c.Context)
	if err != nil {
		return 0, noPlace(c, app.Silence(node.Addr(), err))
	}
	if v.Place == nil {
		return 0, app.Advise(fmt.Errorf("%s runs pushd %s, which does not report its host and process ID", node.Addr(), table.Safe(v.Version)),
			"  run on its host   sudo pushctl "+again(c)+" --pid $(pidof pushd)")
	}
	here := pushdapi.Here()
	if !v.Place.SameHost(here) {
		return 0, elsewhere(c, v)
	}
	return numberHere(v.Place, here)
}

// noPlace adds to an error that a node which hangs can be probed all the same.
func noPlace(c *cli.Context, err error) error {
	if hint := app.Next(err); errors.Is(err, context.DeadlineExceeded) || app.IsTimeout(err) {
		return app.Advise(err, hint+"\n  probe by PID      sudo pushctl "+again(c)+" --pid $(pidof pushd)")
	}
	return err
}

// numberHere is the number that a process of this host has here.
func numberHere(p *pushdapi.Place, here pushdapi.Place) (int, error) {
	if p.PIDs != here.PIDs {
		return probe.PIDIn(p.PIDs, p.PID)
	}
	return p.PID, nil
}

// elsewhere says how to probe a node on its own host.
func elsewhere(c *cli.Context, v *pushdapi.Version) error {
	pid := fmt.Sprint(v.Place.PID)
	if v.Place.PIDs != probe.HostPIDs { // the number in a container is not the host's
		pid = "$(pidof pushd)"
	}
	host := cmp.Or(v.Place.Hostname, "HOST")
	return app.Advise(fmt.Errorf("%s runs on host %s, and a probe can only inspect processes on the local host", table.Safe(v.Node), table.Safe(host)),
		fmt.Sprintf("  run on that host  ssh %s sudo pushctl %s --pid %s", app.Quoted(host), again(c), shielded(pid)))
}

// again is the command line that was given, without --node, for another shell.
func again(c *cli.Context) string {
	words := []string{app.Short(c.Command)}
	for _, f := range c.Command.Flags {
		name := f.Names()[0]
		if !c.IsSet(name) || name == "node" || name == "pid" {
			continue
		}
		if on, ok := c.Value(name).(bool); ok {
			words = append(words, fmt.Sprintf("--%s%s", name, map[bool]string{true: "", false: "=false"}[on]))
			continue
		}
		words = append(words, "--"+name, app.Quoted(fmt.Sprint(c.Value(name))))
	}
	return strings.Join(words, " ")
}

// shielded keeps a command substitution for the shell at the other end of ssh.
func shielded(s string) string {
	if strings.HasPrefix(s, "$(") {
		return "'" + s + "'"
	}
	return s
}

// pushdPath ends the path of a node's main package; 0.1.0 had nothing before it.
const pushdPath = "pushfleet/pushd"

// askMax bounds how long one place is waited for that may not be an API.
const askMax = time.Second

// findAPI is the API of a node that is known by its process only: the first
// place where it listens and that says that it is this process. nil for a
// program that is no node.
func (p *probing) findAPI(ctx context.Context) (*pushdapi.Client, error) {
	if p.target.Bin == nil || !strings.HasSuffix(p.target.Bin.Path, pushdPath) {
		return nil, nil
	}
	places, err := p.target.Listens()
	if err != nil {
		return nil, err
	}
	here := pushdapi.Here()
	for _, at := range places {
		client := pushdapi.New(at, pushdapi.Options{Timeout: min(p.Timeout, askMax), UserAgent: "pushctl"})
		if v, err := client.Version(ctx); err == nil && v.Place != nil && v.Place.SameHost(here) {
			if pid, err := numberHere(v.Place, here); err == nil && pid == p.target.PID {
				return client, nil
			}
		}
		client.Close()
	}
	return nil, errors.New("none of the process's listening sockets serves the node API")
}
