package membership

import (
	"context"
	"slices"
	"strings"
	"testing"
)

// until steps until a condition holds, for at most two virtual minutes.
func (s story) until(what string, holds func() bool) {
	s.t.Helper()
	for i := 0; i < 120 && !holds(); i++ {
		s.step()
	}
	s.want(holds(), what)
}

func TestDamagedFilesStayUntilTheNewCopyIsComplete(t *testing.T) {
	tellStory(t, []int{3, 3, 3}, func(s story, h []*host) {
		s.stores(h[0])
		s.crashes = false
		damaged := h[2].disk.Dir
		kept := func() bool { return slices.Contains(h[2].aside, damaged) }
		h[2].disk.damaged = true
		s.until("the replica starts empty", func() bool { return h[2].disk.Dir != damaged })
		s.want(kept(), "the damaged files are kept")
		s.until("the damaged files are deleted", func() bool { return !kept() })
		s.want(len(s.missingAt(h[2])) == 0, "the new copy is complete")
		s.ends(h[2], 1)
	})
}

func TestUnreadableReplicaIsRebuiltOnceTheOthersRun(t *testing.T) {
	tellStory(t, []int{3, 3, 3}, func(s story, h []*host) {
		s.stores(h[0])
		s.crashes = false
		s.stop(h[1])
		h[2].disk.unreadable = true
		s.start(h[2])
		s.refuses(h[2])
		s.advises(h[2], "The replica is rebuilt once")
		s.want(h[2].disk.unreadable && h[2].member.Engine() != nil, "the node keeps its files and its links")
		s.want(h[2].member.OwnsReplica() && !h[2].member.HasStore(), "an erasure waits for the closed replica")
		s.start(h[1])
		s.stores(h[2])
		s.want(!h[2].disk.unreadable && len(s.intact()) == 3 && h[2].DamageCount() == 1, "the replica is rebuilt, and counted once")
		s.ends(h[2], 1)
	})
}

func TestLinksWorkWhileALargeStoreIsRecovered(t *testing.T) {
	tellStory(t, []int{1, 0}, func(s story, h []*host) {
		s.stores(h[1])
		s.crashes = false
		h[0].slow = true
		s.start(h[0])
		m := h[0].member
		m.check(s.t.Context(), h[0].told)
		s.want(m.Engine() != nil && h[0].open == 0 && h[0].me.Inbox == 0, "the node has links, and announces no store")
		s.want(strings.Contains(m.Recovery(), "opening its store"), "the node shows its progress")
		s.stores(h[1])
		s.want(h[0].opened.Store.Recovered != nil && m.Recovery() == "", "the store opens with the result of the recovery")
		s.ends(h[1], 1)
	})
}

func TestDiskThatRefusesWrites(t *testing.T) {
	tellStory(t, []int{1}, func(s story, hosts []*host) {
		h := hosts[0]
		s.crashes = false
		h.readOnly = true
		s.refuses(h)
		s.advises(h, "read-only file system")
		h.readOnly = false
		s.stores(h)

		writes := h.disk.Writes
		h.readOnly = true
		s.stores(h)
		s.want(h.me.Store.Writes == writes, "the keepers get no count that the disk lacks")
		h.readOnly = false
		s.until("the count is repeated", func() bool { return h.disk.Writes > writes })
	})
}

func TestStopCountsTheLastMessageAfterAUserHasTimedOut(t *testing.T) {
	tellStory(t, []int{1}, func(s story, hosts []*host) {
		h := hosts[0]
		s.crashes = false
		s.stores(h)
		h.member.supervisor.ends = append(h.member.supervisor.ends, func(ctx context.Context) { <-ctx.Done() })
		writes := h.disk.Writes
		s.send(h)
		s.shutDown(h)
		s.want(h.disk.Writes == writes+1, "the last message is counted")
	})
}
