//go:build linux

// Package outside runs top, why and export against any push server. It knows
// only what the kernel reports about the server's sockets and processes.
package outside

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/outside/sockets"
)

func selector(c *cli.Context) (sel sockets.Selector, err error) {
	sel.PID, sel.Unit = c.Int("pid"), c.String("unit")
	switch {
	case c.IsSet("pid") == c.IsSet("unit"):
		return sel, app.Usagef("select the server with either --pid P or --unit NAME")
	case len(app.Several(c, "node")) > 0:
		return sel, app.Usagef("--pid and --unit read a process on this host and cannot be combined with --node")
	case c.IsSet("pid") && sel.PID < 1:
		return sel, app.Usagef("--pid %d: expected a process ID, for example $(pidof -s nginx)", sel.PID)
	case c.IsSet("unit") && (sel.Unit == "" || strings.Contains(sel.Unit, "/")):
		return sel, app.Usagef("--unit %q: expected the name of a systemd unit, for example nginx", sel.Unit)
	}
	for _, text := range app.SplitList(c.String("port")) {
		port, err := strconv.ParseUint(text, 10, 16)
		if err != nil || port == 0 {
			return sel, app.Usagef("--port %s: expected a number from 1 to 65535", text)
		}
		sel.Ports = append(sel.Ports, uint16(port))
	}
	return sel, nil
}

// advise adds the next step to an error of package sockets.
func advise(err error) error {
	switch {
	case errors.Is(err, sockets.ErrNotRunning):
		return app.Advise(err, "  list servers   sudo ss -ltnp")
	case errors.Is(err, sockets.ErrNoListener):
		return app.Advise(err, "  list servers     sudo ss -ltnp\n  in a container   give the server's process ID as seen from the host")
	}
	return err
}

// observer samples one server into a tracker.
type observer struct {
	*tracker
	server *sockets.Server
	state  *sockets.State
	first  time.Time

	sampled time.Time     // when the latest sample began
	cpu     time.Duration // used by this process until then
}

// observe opens the server and takes the first sample. Close the observer's server.
func observe(sel sockets.Selector, horizon float64) (*observer, error) {
	server, err := sockets.Open(sel)
	if err != nil {
		return nil, advise(err)
	}
	o := &observer{tracker: newTracker(horizon), server: server}
	if err := o.take(); err != nil {
		server.Close()
		return nil, err
	}
	return o, nil
}

// take takes one sample.
func (o *observer) take() (err error) {
	o.sampled, o.cpu = time.Now(), ownCPU()
	if o.first.IsZero() {
		o.first = o.sampled
	}
	o.begin(o.sampled.Sub(o.first).Seconds())
	state, err := o.server.Sample(o.add)
	if err != nil {
		return advise(err)
	}
	o.state = state
	o.end()
	return nil
}

// pause waits until least has passed since the latest sample, and longer if
// this process has used more than the share maxCPU of a core since then.
func (o *observer) pause(ctx context.Context, least time.Duration, maxCPU float64) error {
	return sleep(ctx, time.Until(o.sampled.Add(interval(least, ownCPU()-o.cpu, maxCPU))))
}

func interval(least, cost time.Duration, maxCPU float64) time.Duration {
	if maxCPU == 0 {
		return least
	}
	return max(least, time.Duration(float64(cost)/maxCPU))
}

// A command that ends by itself samples faster than a continuous one.
const (
	burstEvery = 250 * time.Millisecond
	burstCPU   = 0.25
)

// watch samples until d has passed since the first sample.
func (o *observer) watch(ctx context.Context, d time.Duration) error {
	for o.now < d.Seconds() {
		if err := o.pause(ctx, burstEvery, burstCPU); err != nil {
			return err
		}
		if err := o.take(); err != nil {
			return err
		}
	}
	return nil
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

func ownCPU() time.Duration {
	var u unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &u) // fails only for invalid arguments
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// summary is the head of the documents of top and why.
type summary struct {
	Server      string           `json:"server"`
	PID         int              `json:"pid"`
	At          time.Time        `json:"at"`
	OverSeconds float64          `json:"over_seconds"` // since the first sample
	Listens     []netip.AddrPort `json:"listens"`
	Processes   int              `json:"processes"`
	Stopped     []int            `json:"stopped,omitempty"` // PIDs
	Connections int              `json:"connections"`
	WithQueue   int              `json:"with_queue"`
	Unaccepted  int              `json:"unaccepted"`
	Shared      []netip.AddrPort `json:"shared,omitempty"` // with another program, whose connections are included
}

func (o *observer) summary() summary {
	s := summary{Server: o.state.Name, PID: o.state.PID, At: o.sampled, OverSeconds: o.now, Listens: o.state.Addresses, Shared: o.state.Shared,
		Processes: len(o.state.Processes), Connections: o.current.connections, WithQueue: o.current.queued, Unaccepted: o.current.unaccepted}
	for _, p := range o.state.Processes {
		if p.Stopped {
			s.Stopped = append(s.Stopped, p.PID)
		}
	}
	return s
}

// notes are the facts about the server that no row shows.
func (s *summary) notes() (lines []string) {
	for _, pid := range s.Stopped {
		lines = append(lines, fmt.Sprintf("process %d is stopped", pid))
	}
	for _, a := range s.Shared {
		lines = append(lines, fmt.Sprintf("another program also listens on %s; its connections are included", a))
	}
	return lines
}

// again is the part of a command line that selects the same server.
func again(sel sockets.Selector) string {
	text := fmt.Sprintf("--pid %d", sel.PID)
	if sel.Unit != "" {
		text = "--unit " + app.Quoted(sel.Unit)
	}
	separator := " --port "
	for _, port := range sel.Ports {
		text, separator = text+separator+strconv.Itoa(int(port)), ","
	}
	return text
}
