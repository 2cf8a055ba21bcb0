//go:build linux

package diagnose

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/probe"
)

// followEvery is how often a probe asks a node for its process ID. A probe with
// less time left does not continue after an upgrade.
const followEvery = time.Second

// follow calls run for the target, and again for each process that replaces it
// in a live upgrade, until the probe's time is over. Each process gets its own
// report, because addresses and stacks of two binaries cannot be added up.
// follow closes the target.
func (p *probing) follow(c *cli.Context, run func() error) error {
	if p.remote != nil {
		return p.runRemote(c, run)
	}
	defer func() { p.target.Close() }()
	following := p.ForPeople() // programs that read JSON expect one document
	if c.IsSet("follow") {
		following = c.Bool("follow")
	}
	if !following {
		return run()
	}
	parent, pprof, flame := c.Context, p.pprof, p.flame
	for end := time.Now().Add(p.how.Duration); ; {
		ctx, cancel := context.WithCancel(parent)
		node, pid := p.node, p.target.PID
		var watcher sync.WaitGroup
		watcher.Go(func() { // ends with ctx
			if node == nil {
				node = p.apiOf(ctx, pid)
			}
			// In a container the old process stays as a supervisor, so the probe would not end.
			for node != nil && ctx.Err() == nil {
				select {
				case <-ctx.Done():
				case <-time.After(followEvery):
					if successor(ctx, node, pid) != 0 {
						cancel()
					}
				}
			}
		})
		c.Context = ctx
		err := run()
		cancel()
		watcher.Wait()
		if err != nil || node == nil || time.Until(end) < followEvery {
			return err
		}
		next := successor(parent, node, pid)
		if next == 0 {
			return nil
		}
		target, err := p.find(next)
		if err != nil {
			return fmt.Errorf("cannot attach to the node's new process: %w", err)
		}
		p.target.Close()
		p.target, p.node, p.how.Duration = target, node, max(time.Until(end), followEvery)
		p.pprof, p.flame = withPID(pprof, next), withPID(flame, next)
		fmt.Fprintf(p.Err, "\nthe node continues as process %d; probing it for the remaining %s\n\n", next, p.how.Duration.Round(time.Second))
	}
}

// runRemote calls run once, because the results pass through the process that an upgrade replaces.
func (p *probing) runRemote(c *cli.Context, run func() error) error {
	if c.Bool("follow") {
		return app.Usagef("--follow does not work through the probe service: remove it, or run pushctl as root on the node's host")
	}
	err := run()
	if errors.Is(err, probe.ErrNoService) {
		return p.noService
	}
	return err
}

// apiOf returns the API of a process, or nil if the process is not a node.
func (p *probing) apiOf(ctx context.Context, pid int) *pushdapi.Client {
	target, err := probe.Find(pid)
	if err != nil {
		return nil
	}
	defer target.Close()
	node, _ := (&probing{Options: p.Options, target: target}).findAPI(ctx) // without an API there is nothing to follow
	return node
}

// successor returns the node's process ID if it is no longer pid, and otherwise 0.
func successor(ctx context.Context, node *pushdapi.Client, pid int) int {
	here := pushdapi.Here()
	v, err := node.Version(ctx)
	if err != nil || v.Place == nil || !v.Place.SameHost(here) {
		return 0
	}
	if now, err := numberHere(v.Place, here); err == nil && now != pid {
		return now
	}
	return 0
}

// withPID turns cpu.pprof into cpu.4711.pprof. An empty name stays empty.
func withPID(name string, pid int) string {
	if name == "" {
		return ""
	}
	ext := filepath.Ext(name)
	return fmt.Sprintf("%s.%d%s", strings.TrimSuffix(name, ext), pid, ext)
}
