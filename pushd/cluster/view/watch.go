package view

import "time"

// Each node probes the next member by name, so the idle cost does not depend on the size of the fleet.
// If that member does not respond, the node also probes the member after it, and so on. Each node
// also probes all members slowly in turn, to find a broken link that is not in use.
const (
	probeEvery = 500 * time.Millisecond // at least; see probeInterval
	sweepEvery = 4                      // rounds of probes

	// LateAfter is the shortest wait for a response after which a member counts as late.
	LateAfter = 700 * time.Millisecond
)

type watch struct {
	tickedAt    time.Duration
	probedAt    time.Duration
	probedAllAt time.Duration
	rounds      int
}

// Tick probes members and updates this node's standing. It returns the watched members that have become
// late. The caller must ask all other members to probe them.
func (v *View) Tick() (suspects []string) {
	now, silence := v.c.Now(), v.c.Silence()
	v.noticeStall(now)
	anyLate := v.countMembers(now, silence)
	if anyLate && now-v.watch.probedAllAt >= silence { // this node may be the one that is cut off
		v.watch.probedAllAt = now
		for _, m := range v.members {
			m.link.Probe()
		}
	}
	next, _ := v.search(v.c.Self)
	return v.watch.tick(v.members, next, now, silence)
}

func lateAfter(silence time.Duration) time.Duration { return max(LateAfter, silence/5) }

// probeInterval grows with a high limit of silence, and then delays the detection of a failure by at most 5 %.
func probeInterval(silence time.Duration) time.Duration { return max(probeEvery, silence/20) }

func (w *watch) tick(members []*Member, next int, now, silence time.Duration) (suspects []string) {
	lateAfter := lateAfter(silence)
	punctual := now-w.tickedAt < LateAfter // a node whose own tick is late cannot tell whether a member is
	w.tickedAt = now
	probe := len(members) > 0 && now-w.probedAt >= probeInterval(silence)-TickEvery/2
	if probe {
		w.probedAt = now
		w.rounds++
		if w.rounds%sweepEvery == 0 {
			members[(next+w.rounds/sweepEvery)%len(members)].link.Probe()
		}
	}
	watched := true
	for i := range members {
		m := members[(next+i)%len(members)]
		if !watched || !m.reachable() { // all nodes are waiting for an unreachable member anyway
			m.suspected = false
			continue
		}
		waiting := m.link.Waiting()
		late := (punctual || m.suspected) && waiting >= lateAfter
		if late && !m.suspected {
			suspects = append(suspects, m.name)
		}
		m.suspected, watched = late, waiting >= lateAfter/2
		if probe {
			m.link.Probe()
		}
	}
	return suspects
}
