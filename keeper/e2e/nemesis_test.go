//go:build e2e

package e2e

import (
	"context"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// nemesis does evil to keepers, one thing at a time, and undoes it.
type nemesis struct {
	t     testing.TB
	k     *keepers
	rand  *rand.Rand
	evils testlan.Evils

	drives []*drive // of the members
	former string   // the keeper of the first release
	floods int
}

// newNemesis is for keepers that do not run yet: it gives them disks of which it
// knows what a failure of power leaves.
func newNemesis(t testing.TB, k *keepers, r *rand.Rand) *nemesis {
	n := &nemesis{t: t, k: k, rand: r}
	n.evils = testlan.Evils{
		"kill the leader":                 func() func() { return n.killed(n.k.leader()) },
		"pause the leader":                func() func() { return n.paused(n.k.leader()) },
		"cut the leader off":              n.parted,
		"pause a follower":                func() func() { return n.paused(n.follower()) },
		"lose what the leader sends":      n.muted,
		"kill a follower":                 func() func() { return n.killed(n.follower()) },
		"lose what is sent to the leader": n.deafened,
		"kill all":                        n.killedAll,
		"unplug the leader":               n.unplugged,
		"hand the leadership over":        n.handedOver,
	}
	if why := noDrives(t); why != "" {
		t.Logf("without failures of power and full disks: %s", why)
	} else {
		for _, m := range k.all {
			n.drives = append(n.drives, newDrive(t, filepath.Join(m.dir, "state")))
		}
		n.evils["fail the power of the leader"] = func() func() { return n.dark(n.k.leader()) }
		n.evils["fail the power of a follower"] = func() func() { return n.dark(n.follower()) }
		n.evils["fail the power of all"] = func() func() { return n.dark(0, 1, 2) }
		n.evils["fill the leader's disk"] = func() func() { return n.filled(n.k.leader()) }
		n.evils["fill a follower's disk"] = func() func() { return n.filled(n.follower()) }
	}
	n.former = released(t)
	n.evils["change a release"], n.evils["change the leader's release"] = n.changed, n.changedLeader
	return n
}

// run does every evil until ctx ends, and returns how often each was done.
func (n *nemesis) run(ctx context.Context) map[string]int {
	return testlan.Rage(ctx, n.rand, n.evils, testlan.Briefly, n.k.healthy)
}

func (n *nemesis) follower() int {
	return (n.k.leader() + 1 + n.rand.IntN(len(n.k.all)-1)) % len(n.k.all)
}

func (n *nemesis) killed(i int) func() {
	n.k.all[i].proc.Kill()
	return func() { n.k.run(i) }
}

// dark fails the power of members.
func (n *nemesis) dark(members ...int) func() {
	for _, i := range members {
		n.drives[i].fail(n.k.all[i].proc)
	}
	return func() {
		for _, i := range members {
			n.k.run(i)
		}
	}
}

// filled takes the room on a member's disk, and then fills the segment of the log
// that has its room already.
func (n *nemesis) filled(i int) func() {
	free := testlan.Fill(n.t, n.drives[i].dir)
	c := n.k.client(testlan.Patience)
	for range 9 {
		n.floods++
		bigNode(n.t, c, n.floods)
	}
	return free
}

// changed restarts a member with the last release, or back with this one.
func (n *nemesis) changed() func() { return n.change(n.follower()) }

func (n *nemesis) changedLeader() func() { return n.change(n.k.leader()) }

func (n *nemesis) change(i int) func() {
	m := n.k.all[i]
	m.proc.Term(n.t)
	if m.program == "" {
		m.program = n.former
	} else {
		m.program = ""
	}
	return func() { n.k.run(i) }
}

func (n *nemesis) killedAll() func() {
	for _, m := range n.k.all {
		m.proc.Kill()
	}
	return func() {
		for i := range n.k.all {
			n.k.run(i)
		}
	}
}

func (n *nemesis) paused(i int) func() {
	p := n.k.all[i].proc
	p.Pause()
	return p.Resume
}

// parted cuts the leader off the other members; clients still reach it.
func (n *nemesis) parted() func() {
	return n.between(true, true)
}

func (n *nemesis) muted() func() { return n.between(true, false) }

func (n *nemesis) deafened() func() { return n.between(false, true) }

// between loses packets from the leader to the others, from them to it, or both.
func (n *nemesis) between(from, to bool) func() {
	lead := n.k.leader()
	return n.k.part(lead, from, to)
}

// part loses packets from a member to the others, from them to it, or both.
func (k *keepers) part(i int, from, to bool) (undo func()) {
	each := func(f func(a, b string)) {
		for j, m := range k.all {
			if j != i && from {
				f(k.all[i].id, m.id)
			}
			if j != i && to {
				f(m.id, k.all[i].id)
			}
		}
	}
	each(k.lan.Cut)
	return func() { each(k.lan.Join) }
}

func (n *nemesis) unplugged() func() {
	id := n.k.all[n.k.leader()].id
	n.k.lan.Unplug(id)
	return func() { n.k.lan.Plug(id) }
}

func (n *nemesis) handedOver() func() {
	ctx, cancel := context.WithTimeout(context.Background(), testlan.Patience)
	defer cancel()
	if err := n.k.all[n.k.leader()].local.Transfer(ctx, ""); err != nil {
		n.t.Logf("handing over: %v", err) // the leadership may have moved meanwhile
	}
	return func() {}
}
