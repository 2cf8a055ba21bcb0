//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// command is pushctl for all nodes.
func (f *fleet) command(args ...string) *exec.Cmd {
	for _, n := range slices.Backward(f.nodes) {
		args = append([]string{"--node", n.socket}, args...)
	}
	return exec.CommandContext(f.t.Context(), testlan.Program("pushctl"), append([]string{"--timeout", "30s"}, args...)...)
}

// pushctl must end well, and say something.
func (f *fleet) pushctl(says string, args ...string) {
	f.t.Helper()
	out, err := f.command(args...).CombinedOutput()
	if f.t.Logf("pushctl %s\n%s", strings.Join(args, " "), out); err != nil || !strings.Contains(string(out), says) {
		f.t.Fatalf("%v; want %q", err, says)
	}
}

// TestOperator does to a fleet what operators do, and no message may be lost by it.
func TestOperator(t *testing.T) {
	underTraffic(t, true, func(c *crowd, check *publisher) {
		// The crowd's polls send no gpos, so a broadcast between two requests is a real loss, which the restart would be blamed for.
		c.h.noBroadcasts.Store(true)
		c.trace(t, check)
		c.drain(t)
		out, err := c.fleet.command("restart", "--all", "--soak", "0s", "--rate", "1000/s").CombinedOutput()
		if err != nil || strings.Count(string(out), "was back after") != 3 {
			t.Fatalf("pushctl restart --all: %v\n%s", err, out)
		}
		c.h.noBroadcasts.Store(false)
		c.fleet.healthy()
		c.whole(t)
		c.job(t, check)
	})
}

// TestRestlessClients has clients change nodes all the time, also while one node after the other restarts.
func TestRestlessClients(t *testing.T) {
	underTraffic(t, false, func(c *crowd, _ *publisher) {
		ctx, cancel := context.WithCancel(t.Context())
		var work sync.WaitGroup
		defer work.Wait()
		defer cancel()
		work.Go(func() { c.wander(ctx) })
		for _, n := range c.fleet.nodes {
			n.proc.Term(t)
			n.run()
			c.fleet.healthy()
		}
	})
}

// TestMigration does what pushctl inbox migrate says, and then loses the node that had the only copy.
// A fourth one goes on all the while.
func TestMigration(t *testing.T) {
	f := startFleetOn(t, 4, func(n *node) {
		if n.id == "n1" {
			n.args = append(n.args, "--inbox", "1")
		}
	}, "--knob", "inbox.bytes_max=64MB")
	_, err := f.nodes[0].api.Follow(t.Context(), "migrate", "news")
	if _, again := f.nodes[0].api.Send(t.Context(), pushdapi.Send{User: "migrate", Class: "stored", Data: []byte(`"from before"`)}); err != nil || again != nil {
		t.Fatal(err, again)
	}
	for i, step := range []string{"restart n1, which", "restart 2 more", "restart 1 more"} {
		testlan.Eventually(t, "it says: "+step, func() bool {
			out, err := f.command("inbox", "migrate", "--wait", "0s").CombinedOutput()
			return err != nil && strings.Contains(string(out), step)
		})
		n := f.nodes[i]
		n.proc.Term(t)
		n.args = append(n.args, "--inbox", "3")
		n.run()
	}
	f.pushctl("n1, n2, n3 each have a replica", "inbox", "migrate", "--wait", "3m")
	f.nodes[0].proc.Kill()
	f.nodes = f.nodes[1:]
	f.healthy()
	f.nodes = f.nodes[2:]
	testlan.Eventually(t, "the fourth stores", func() bool {
		r, err := f.nodes[0].api.Send(t.Context(), pushdapi.Send{User: "nobody", Class: "stored", Data: []byte("1")})
		return err == nil && r.Stored == 1
	})
	testlan.Eventually(t, "it reads what was stored before", func() bool {
		out, _ := f.command("inbox", "--user", "migrate").Output()
		return strings.Contains(string(out), "from before")
	})
	testlan.Eventually(t, "he follows both", func() bool {
		now, _ := f.nodes[0].api.Follow(t.Context(), "migrate", "sport")
		return len(now.Groups) == 2
	})
}

// trace wants each hop from the last node to a user of the first.
func (c *crowd) trace(t *testing.T, p *publisher) {
	trace := testlan.Launch(t, "n1", append([]string{"sh", "-c", `exec "$0" "$@" >&2`}, c.fleet.command("trace", "u0", "--for", "5m", "-o", "wide").Args...)...)
	defer trace.Kill()
	testlan.Eventually(t, "all hops are traced", func() bool {
		p.send(address{users: []int{0}}, push.ClassNormal)
		p.send(address{users: []int{0}}, push.ClassStored)
		return trace.Logged("n3 ", "publish", "forwarded") && trace.Logged("arrive", "from another node") &&
			trace.Logged("publish", "to the store") && trace.Logged("arrive", "from the store") && trace.Logged("write")
	})
	t.Log(trace.Tail(12))
}

// drain begins one and takes it back, and then empties the first node.
func (c *crowd) drain(t *testing.T) {
	api := c.fleet.nodes[0].api
	first, err := api.Drain(t.Context(), pushdapi.DrainOrder{Rate: 1})
	second, again := api.Drain(t.Context(), pushdapi.DrainOrder{Rate: 1e6})
	left, undone := api.Undrain(t.Context())
	if err = errors.Join(err, again, undone); err != nil || second.Rate != 1 || !second.Again || left.Connections < first.Of/2 {
		t.Fatalf("%+v, %+v, %+v, %v", first, second, left, err)
	}
	c.fleet.pushctl("drained in", "drain", "n1", "--rate", "500/s")
	c.fleet.pushctl("accepts clients again", "undrain", "n1")
	if n := c.adrift.Load(); n > 0 {
		t.Errorf("%d clients were told no address", n)
	}
}

// job pauses a broadcast, kills the node that runs it, and has another one end it.
func (c *crowd) job(t *testing.T, p *publisher) {
	f, users := c.fleet, everybody(c.h)
	n, m := newPublisher(f, c.h, -1, 0, p.rand).begin(address{users: users}, push.ClassStored)
	m.Users = nil // the fleet knows them
	var j pushdapi.Job
	until := func(what string, ask func() (pushdapi.Job, error), holds func() bool) {
		testlan.Eventually(t, what, func() (ok bool) {
			var err error
			j, err = ask()
			return err == nil && holds()
		})
	}
	rate := float64(len(users)) / 60
	until("it sends", func() (pushdapi.Job, error) {
		return f.nodes[0].api.StartJob(t.Context(), pushdapi.JobOrder{Send: m, Rate: rate})
	}, func() bool { return j.Sent > 0 })
	f.pushctl("is paused", "job", "pause", m.ID)
	f.pushctl("is running", "job", "resume", m.ID, "--rate", fmt.Sprint(rate*10))
	paused := j.Sent
	until("it goes on", func() (pushdapi.Job, error) { return f.nodes[1].api.Job(t.Context(), m.ID) }, func() bool { return j.Sent > paused+len(users)/10 })
	f.nodes[0].proc.Kill()
	t.Logf("killed n1 at %+v", j)
	until("another node ends it", func() (pushdapi.Job, error) { return f.nodes[1].api.Job(t.Context(), m.ID) }, j.Over)
	f.pushctl("is done", "job", "watch", m.ID)
	if j.Sent != len(users) || j.Result.Stored != uint64(len(users)) {
		t.Errorf("%+v, want %d users", j, len(users))
	}
	c.h.attempt(n, slices.IndexFunc(c.fleet.nodes, func(x *node) bool { return x.id == j.Node }))
	c.h.answered(n, true, j.Result)
	f.nodes[0].run()
}
