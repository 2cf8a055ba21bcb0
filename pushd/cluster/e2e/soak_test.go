//go:build e2e

package e2e

import (
	"cmp"
	"context"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/keeper/nodes"
)

// TestFleet publishes and changes shared state during random faults, with the default timeouts of nodes and keepers.
// E2E_SEED repeats the faults of a run. E2E_CLIENTS and E2E_NEMESIS make it large and long, as "make soak-fleet" does.
func TestFleet(t *testing.T) {
	underDefaultTimeouts(t, func(c *crowd, check *publisher) {
		length := testlan.RageFor(t, 15*time.Second)
		dice := rand.New(rand.NewPCG(check.rand.Uint64(), 0)) // used for nothing that depends on timing
		for i, end := 0, time.Now().Add(length); time.Now().Before(end) && !t.Failed(); i++ {
			r := drawRound(dice, len(c.fleet.nodes), length)
			for i == 0 && !r.failsOver() {
				r = drawRound(dice, len(c.fleet.nodes), max(length, 5*time.Second))
			}
			if i > 0 && r.length() > time.Until(end)+length/4 {
				break
			}
			c.runRound(t, check, i, r)
		}
		t.Logf("users were found after %s at most", c.foundAfter.Round(time.Millisecond))
	})
}

// underDefaultTimeouts is underTraffic with the keepers' default timing, and with the checker at its strictest.
func underDefaultTimeouts(t testing.TB, do func(*crowd, *publisher)) {
	underTrafficOf(t, false, func(flags []string) *fleet {
		return startFleetWith(t, nodes.DefaultTiming(), 3, func(n *node) { testlan.NewDisk(t, n.state, "512m") },
			append(flags, "--inbox", "3", "--presence-groups", "room:*")...)
	}, func(c *crowd, check *publisher) {
		c.monitor.strict = true
		do(c, check)
	})
}

// runRound injects the faults of a round, and waits until the fleet has recovered and agrees on its shared state.
func (c *crowd) runRound(t testing.TB, check *publisher, number int, r round) {
	c.h.noBroadcasts.Store(!r.broadcasts)
	state := newSharedState(c, number)
	c.inject(r, state.change)
	c.fleet.healthy()
	c.fleet.linked()
	c.whole(t)
	state.converge()
	state.end()
	c.census(t, check)
}

// crowdSize is what E2E_CLIENTS says, else usually.
func crowdSize(t testing.TB, usually int) int {
	n, err := strconv.Atoi(cmp.Or(os.Getenv("E2E_CLIENTS"), strconv.Itoa(usually)))
	if err != nil {
		t.Fatalf("E2E_CLIENTS: %v", err)
	}
	return n
}

// roomFor are flags for a node that holds so many whatever the limit of descriptors.
func roomFor(clients int) []string {
	if clients < 15_000 {
		return nil
	}
	return []string{"--unshare-files", "--loops", strconv.Itoa((clients + 14_999) / 15_000)}
}

// underTraffic does something to three nodes while back ends publish, and judges every message.
// With together all clients begin on the first node.
func underTraffic(t testing.TB, together bool, do func(*crowd, *publisher)) {
	underTrafficOf(t, together, func(flags []string) *fleet {
		return startFleetOn(t, 3, func(n *node) { testlan.NewDisk(t, n.state, "512m") }, append([]string{"--inbox", "3"}, flags...)...)
	}, do)
}

// underTrafficOf has start make the fleet, whose nodes get the flags.
func underTrafficOf(t testing.TB, together bool, start func(flags []string) *fleet, do func(*crowd, *publisher)) {
	seed, clients := testlan.Seed(t), crowdSize(t, 200)
	beat := time.Duration(2+clients/2000) * time.Second
	f := start(slices.Concat(beats(beat), roomFor(clients), []string{"--knob", "inbox.bytes_max=64MB",
		"--knob", "inbox.messages_max=100000", "--knob", "inbox.tries_max=1000000", // so that retention explains no loss
		"--knob", "send.users_max=1M", "--knob", "drain.window=" + (beat / 2).String()}))
	h := &history{began: time.Now()}
	c := newCrowd(t, f, h, clients, 3*beat, together)

	ctx, cancel := context.WithCancel(t.Context())
	var work sync.WaitGroup
	defer work.Wait()
	defer cancel()
	quiet := clients / 100 * 20 // whole groups get no messages of their own, so they need no gaps
	var all []*publisher
	for i := range 8 {
		p := newPublisher(f, h, 1+i, clients-quiet, rand.New(rand.NewPCG(seed, uint64(i))))
		p.pace = p.pace * 200 / time.Duration(min(clients, 200)) // a small crowd gets no more messages per client
		all = append(all, p)
		work.Go(func() { p.run(ctx) }) // ends with ctx
	}
	check := newPublisher(f, h, 0, clients, rand.New(rand.NewPCG(seed, 1<<32)))
	do(c, check)
	cancel()
	work.Wait()
	c.settle(t, check)
	retries := map[string]int{}
	for _, p := range all {
		for why, n := range p.again {
			retries[why] += n
		}
	}
	t.Logf("retries: %v", retries)
	c.check(t)
	for i, s := range c.swarms {
		if n := s.Snapshot(); n.Lost+n.OutOfOrder+n.Malformed > 0 {
			t.Errorf("%s counts wrongly on single connections: %+v", f.nodes[i].id, n)
		}
	}
}

// beats are flags for signs of life as frequent as a test needs them.
func beats(every time.Duration) (flags []string) {
	for p := push.ProtoWS; p < push.ProtoCount; p++ {
		flags = append(flags, "--knob", "heartbeat."+p.String()+".interval="+every.String(), "--knob", "heartbeat."+p.String()+".timeout="+(3*every).String())
	}
	return flags
}

// upgrade has a node go on with a new process.
func (n *node) upgrade() {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testlan.Patience)
	defer cancel()
	end, err := n.api.Upgrade(ctx, func(string) {})
	if err != nil {
		n.t.Errorf("upgrade of %s: %v", n.id, err)
		return
	}
	n.proc.Succeeded(end.PID)
}

// census asks, while the fleet is healthy, whether answers say what clients see: how
// many connections got a message, and where a user is.
func (c *crowd) census(t testing.TB, p *publisher) {
	t.Helper()
	for range 5 {
		user := p.user()
		if c.devices[user].proto != push.ProtoWS {
			continue
		}
		began := time.Now()
		testlan.Eventually(t, "any node knows where "+userName(user)+" is", func() bool { return c.found(user, p.node()) })
		c.foundAfter = max(c.foundAfter, time.Since(began))
		testlan.Eventually(t, "the answer counts all connections of "+userName(user), func() bool {
			want := uint64(len(c.at(user)))
			_, r := p.send(address{users: []int{user}}, push.ClassNormal)
			return r.Delivered == want && r.Absent+r.Pending == 0 && len(r.Dropped) == 0
		})
	}
}

// at is on which nodes a user's connections are, in order.
func (c *crowd) at(user int) (nodes []string) {
	for i := user; i < len(c.devices) && c.h.clients[i].user == user; i++ {
		d := &c.devices[i]
		d.mu.Lock()
		if d.open {
			nodes = append(nodes, c.fleet.nodes[d.node].id)
		}
		d.mu.Unlock()
	}
	slices.Sort(nodes)
	return nodes
}

// found tells whether a node knows where a user is.
func (c *crowd) found(user int, n *node) bool {
	ctx, cancel := context.WithTimeout(context.Background(), askMax)
	defer cancel()
	told, err := n.api.User(ctx, userName(user))
	if err != nil || len(told.UnansweredNodes) > 0 {
		return false
	}
	var nodes []string
	for _, at := range append(told.Elsewhere, *told) {
		for range at.Sessions {
			nodes = append(nodes, cmp.Or(at.Node, n.id))
		}
	}
	slices.Sort(nodes)
	return slices.Equal(nodes, c.at(user))
}

// settle waits until every client has what was published before.
func (c *crowd) settle(t testing.TB, p *publisher) {
	t.Helper()
	c.fleet.healthy()
	c.whole(t)
	await := func(n int) {
		for end := time.Now().Add(testlan.Patience); !t.Failed() && c.lacks(n) > 0; <-time.After(20 * time.Millisecond) {
			if time.Now().After(end) { // the checker names them
				t.Errorf("%d clients lack message %d", c.lacks(n), n)
			}
		}
	}
	toAll := func(to address, class push.Class) {
		n, r := p.send(to, class)
		t.Logf("the last message to all: %+v", r)
		await(n)
	}
	toAll(address{}, push.ClassNormal)
	toAll(address{users: everybody(c.h)}, push.ClassNormal)
	toAll(address{users: everybody(c.h)}, push.ClassStored)
	var last []int // the messages of groups have orders of their own
	for group := range c.h.clients[len(c.h.clients)-1].group {
		for _, class := range []push.Class{push.ClassNormal, push.ClassStored} {
			n, _ := p.send(address{group: 1 + group}, class)
			last = append(last, n)
		}
	}
	for _, n := range last {
		await(n)
	}
}

// lacks is how many clients do not have a message and were not told that they missed
// something later; a stored one some client of their user must have all the same.
func (c *crowd) lacks(n int) (count int) {
	m, has := &c.h.sent[n], map[int]bool{}
	for i := range c.devices {
		if m.to.group != 0 && m.to.group != c.h.clients[i].group {
			continue
		}
		ordinary := !m.stored || m.to.toAll() || m.to.group != 0 && c.h.moved(i)
		d := &c.devices[i]
		d.mu.Lock()
		notes, found := c.h.clients[i].notes, false
		for k := len(notes) - 1; k >= 0 && notes[k].at >= m.at; k-- {
			if s := notes[k]; s.what == got && int(s.msg) == n {
				found, has[c.h.clients[i].user] = true, true
			} else if s.what == cameNew || ordinary && (s.what == gap || s.what == groupGap && m.to.group != 0) {
				found = true
			}
		}
		d.mu.Unlock()
		if !found {
			count++
		}
	}
	if m.kept() {
		count = max(count, len(m.to.users)-len(has))
	}
	return count
}

// everybody is all users.
func everybody(h *history) (out []int) {
	for i := range h.clients {
		if h.clients[i].user == i {
			out = append(out, i)
		}
	}
	return out
}
