//go:build linux

package diagnose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/probe"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// locate returns the ID of the node's process if pushctl can probe that process itself. Otherwise it sets p.remote.
func (p *probing) locate(c *cli.Context) (int, error) {
	node := p.node
	v, err := node.Version(c.Context)
	if err != nil {
		return 0, noPlace(c, app.Silence(node.Addr(), err))
	}
	if v.Place == nil {
		return 0, app.Advise(fmt.Errorf("%s runs pushd %s, which does not report its host and process ID", node.Addr(), table.Safe(v.Version)),
			"  run on its host   sudo pushctl "+again(c)+" --pid $(pidof pushd)")
	}
	here := pushdapi.Here()
	keeper := c.String("process") == "keeper"
	if v.Place.SameHost(here) && probe.Privileged() && !keeper {
		if pid, err := numberHere(v.Place, here); err == nil {
			return pid, nil
		}
	}
	p.remote, p.noService = &probe.Remote{Node: node, Keeper: keeper}, noService(c, v, keeper)
	if keeper {
		p.node = nil // its statistics describe another process
	}
	return 0, nil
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

// noService says how to probe a node whose host has no probe service.
func noService(c *cli.Context, v *pushdapi.Version, keeper bool) error {
	pid := fmt.Sprint(v.Place.PID)
	if keeper || v.Place.PIDs != probe.HostPIDs { // the number in a container is not the host's
		pid = "$(pidof " + c.String("process") + ")"
	}
	host, sudo := cmp.Or(v.Place.Hostname, "HOST"), "sudo"
	if !v.Place.SameHost(pushdapi.Here()) {
		sudo, pid = "ssh "+app.Quoted(host)+" sudo", shielded(pid)
	}
	err := fmt.Errorf("%s runs on host %s without a probe service; enable the service, or run pushctl on the host as root", table.Safe(v.Node), table.Safe(host))
	return app.Advise(err, fmt.Sprintf("  enable it         %s systemctl enable --now pushctl-probe.socket\n  or probe as root  %[1]s pushctl %s --pid %s", sudo, again(c), pid))
}

// again is the command line that was given, without --node, for another shell.
func again(c *cli.Context) string {
	words := []string{app.Short(c.Command)}
	for _, f := range c.Command.Flags {
		name := f.Names()[0]
		if !c.IsSet(name) || name == "node" || name == "pid" || name == "process" {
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

// pushdPath ends the path of a node's main package.
const pushdPath = "pushfleet/pushd"

// askMax bounds how long one place is waited for that may not be an API.
const askMax = time.Second

// findAPI is the API of a node that is known by its process only: the first
// place where it listens and that says that it is this process. nil for a
// program that is no node.
func (p *probing) findAPI(ctx context.Context) (*pushdapi.Client, error) {
	if p.target == nil || p.target.Bin == nil || !strings.HasSuffix(p.target.Bin.Path, pushdPath) {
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
