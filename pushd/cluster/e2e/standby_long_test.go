//go:build e2e && long

package e2e

import (
	"fmt"
	"slices"
	"testing"
)

// The sixth node stands for a gateway, which stops or returns before each crash.
func TestEachOfFiveNodesIsKilledInTurn(t *testing.T) {
	f := startFleet(t, 6, "--knob", "drain.window=0s")
	f.balanced()
	clients, gateway := newResumers(f, 60, 0), f.nodes[5]
	for victim := range 5 {
		next := (victim + 1) % 5
		entry, running := f.nodes[(victim+2)%5], f.nodes
		want := publishToResumers(entry, clients, fmt.Sprint("before ", victim))
		for _, c := range clients[:40] { // the others have yet to read these messages
			c.expect(want...)
		}
		if victim%2 == 0 {
			gateway.proc.Term(t)
			running = f.nodes[:5]
		} else {
			gateway.run()
			f.healthy()
		}
		awaitStandbys(t, running)
		f.nodes[victim].proc.Kill()
		after := publishToResumers(entry, clients, fmt.Sprint("after ", victim))
		for _, c := range clients {
			c.connect(f, next)
		}
		for i, c := range clients {
			if i < 40 {
				c.expect(after...)
			} else {
				c.expect(slices.Concat(want, after)...)
			}
		}
		f.nodes[victim].run()
		awaitStandbys(t, running)
	}
}

func TestTwoKilledNodesLoseNoMessageWithoutAGap(t *testing.T) {
	f := startFleet(t, 5)
	f.balanced()
	entry, clients := f.nodes[4], newResumers(f, 60, 0)
	awaitStandbys(t, f.nodes)
	f.nodes[0].proc.Kill()
	f.nodes[1].proc.Kill()
	want := publishToResumers(entry, clients, "after")
	for i, c := range clients {
		c.connect(f, 2+i%3)
	}
	gaps := 0
	for _, c := range clients {
		for missing := slices.Clone(want); len(missing) > 0; {
			data := c.next()
			missing = slices.DeleteFunc(missing, func(w string) bool { return w == data || data == "gap" })
			if data == "gap" {
				gaps++
			}
		}
	}
	if gaps == 0 {
		t.Error("no client has lost both of its holders")
	}
}

func TestAbsentClientsLastThroughTheRestartOfAllNodes(t *testing.T) {
	f := startFleet(t, 3, "--knob", "drain.window=0s")
	f.balanced()
	clients := newResumers(f, 30, 0)
	for _, c := range clients {
		c.conn.Close()
	}
	var want []string
	for i, node := range f.nodes {
		want = append(want, publishToResumers(node, clients, fmt.Sprint("before ", i))...)
		node.proc.Term(t)
		node.run()
		f.healthy()
		f.balanced()
	}
	for i, c := range clients {
		c.connect(f, i%3)
		c.expect(want...)
	}
}
