package membership

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
)

// story is a scenario whose events are given. The seed decides only the order of the nodes, and their crashes.
type story struct {
	*scenario
	t *testing.T
}

// tellStory runs a story with several seeds. It begins with keepers, and hosts with these values of --inbox.
func tellStory(t *testing.T, inboxes []int, tell func(s story, hosts []*host)) {
	for seed := range testsize.Pick[uint64](30, 5) {
		simulate(t, seed, func(t *testing.T, empty *scenario) {
			s := story{empty, t}
			for _, inbox := range inboxes {
				s.add(inbox, false)
			}
			s.crashes = true
			tell(s, slices.Clone(s.hosts))
		})
	}
}

func (s story) want(ok bool, what string) {
	s.t.Helper()
	if !ok || s.fault != nil {
		s.t.Fatalf("not so: %s (%v)\n%s", what, s.fault, strings.Join(s.log, "\n"))
	}
}

// stores lets the fleet come to rest before and after a stored message.
func (s story) stores(h *host) {
	s.t.Helper()
	s.stepUntilQuiet()
	stored, _ := s.send(h)
	s.want(stored, h.name+" stores a message")
	s.stepUntilQuiet()
}

func (s story) refuses(h *host) {
	s.t.Helper()
	s.stepUntilQuiet()
	_, confirmed := s.send(h)
	s.want(!confirmed, h.name+" refuses a message")
}

func (s story) advises(h *host, text string) {
	s.t.Helper()
	advice := cmp.Or(h.member.Problem(), &pushdapi.Problem{}).Message
	s.want(strings.Contains(advice, text), fmt.Sprintf("the advice %q has %q", advice, text))
}

// ends checks the generation, and that no user misses a message without a gap.
func (s story) ends(h *host, generation uint64) {
	s.t.Helper()
	s.want(s.record.Of("").Generation == generation, fmt.Sprint("the generation is ", generation))
	s.fault = s.checkUsers(h)
	s.want(true, "each user has a gap for the lost messages")
}

func (s story) restart(h *host, d disk) {
	s.shutDown(h)
	h.disk = d
	s.start(h)
}

func TestEarlyReplacementGetsACopy(t *testing.T) {
	tellStory(t, []int{3, 3, 3}, func(s story, h []*host) {
		s.stores(h[0])
		spare := s.add(3, false)
		for range 10 {
			s.step()
		}
		s.want(spare.open == 0, "the spare runs without a replica")
		s.stop(h[2])
		s.stepUntilQuiet()
		s.want(slices.Contains(s.intact(), spare.name) && len(s.missingAt(spare)) == 0, "the spare has a copy")
		s.ends(h[0], 1)
	})
}

func TestOutdatedDirectoryIsNotServed(t *testing.T) {
	tellStory(t, []int{1, 0}, func(s story, h []*host) {
		s.stores(h[0])
		earlier := h[0].disk
		s.stores(h[0])
		current := h[0].disk
		s.restart(h[0], earlier)
		s.refuses(h[1])
		s.advises(h[0], "put the current directory back")

		s.stop(h[0])
		renamed := s.add(1, false)
		s.restart(renamed, current)
		s.stores(h[1])
		s.ends(h[1], 1)

		s.restart(renamed, current)
		s.refuses(h[1])
		s.want(s.use(renamed, true), "the operator begins a new store")
		s.stores(h[1])
		s.ends(h[1], 2)
	})
}

func TestTwoUnrecordedStoresNeedAChoice(t *testing.T) {
	tellStory(t, []int{1, 1}, func(s story, h []*host) {
		for _, each := range h {
			each.disk.data = keeperapi.DataSingle
		}
		s.leader = nil
		s.stores(h[0])
		s.elect()
		for _, each := range h {
			s.leases[each.name] = time.Now().Add(10e9)
			s.talk(each)
		}
		s.refuses(h[0])
		s.advises(h[0], "have different stores")
		s.want(s.use(h[1], true), "the operator chooses a store")
		s.stores(h[0])
		s.advises(h[0], "which is on n2")
		s.want(h[0].disk.messages.has(0) && h[1].disk.messages.has(1), "both stores are kept, and the chosen one is used")
		s.ends(h[0], 3)
	})
}

func TestSingleStoreBesideTwoWaitingNodes(t *testing.T) {
	tellStory(t, []int{1}, func(s story, h []*host) {
		s.stores(h[0])
		s.add(3, false)
		s.stores(s.add(3, false))
		s.advises(h[0], "set inbox = 3")
		h[0].inbox = 3
		s.restart(h[0], h[0].disk)
		s.stores(h[0])
		s.want(len(s.intact()) == 3, "the store has grown")
		s.ends(h[0], 1)
	})
}

func TestReplacedStoreReportsOnlyALoss(t *testing.T) {
	for _, confirms := range []bool{false, true} {
		tellStory(t, []int{1}, func(s story, h []*host) {
			s.stores(h[0])
			s.stop(h[0])
			fresh := s.add(1, false)
			s.refuses(fresh)
			s.want(s.use(fresh, true), "the operator replaces the store")
			s.stores(fresh)
			s.visit(0, fresh)

			s.leader = nil
			s.start(h[0])
			generation := uint64(2)
			if s.stepUntilQuiet(); confirms {
				s.stores(h[0])
				generation++
			}
			s.elect()
			for range 2 { // a restart reports nothing again
				s.stores(fresh)
				s.ends(fresh, generation)
				s.want(len(h[0].side[lossFile]) == 0 && h[0].disk.Retired, "the replaced node has nothing left to report")
				s.restart(h[0], h[0].disk)
			}
		})
	}
}

func TestReplacedReplicasReportALoss(t *testing.T) {
	tellStory(t, []int{3, 3, 3}, func(s story, h []*host) {
		s.stores(h[0])
		for _, each := range h {
			each.cutOff = true
		}
		fresh := s.add(1, false)
		s.stepUntilQuiet()
		s.want(s.use(fresh, true), "the operator replaces the store")
		s.stores(fresh)
		s.visit(0, fresh)
		s.stores(h[0])
		for _, each := range h {
			each.cutOff = false
		}
		s.stores(h[0])
		s.want(len(s.record.Losses) > 0, "a loss is recorded")
		s.ends(fresh, 2+uint64(len(s.record.Losses)))
	})
}

// The replicas crash before they count a message, so only the mark in their labels shows it.
func TestCrashedReplicasReportALoss(t *testing.T) {
	tellStory(t, []int{3, 3, 3}, func(s story, h []*host) {
		s.crashes = false
		s.stores(h[0])
		for _, each := range h {
			each.cutOff = true
		}
		fresh := s.add(1, false)
		s.stepUntilQuiet()
		s.want(s.use(fresh, true), "the operator replaces the store")
		s.stores(fresh)
		s.visit(0, fresh)
		stored, _ := s.send(h[0])
		s.want(stored, "the replaced store confirms a message")
		for _, each := range h {
			s.start(each)
			each.cutOff = false
		}
		s.stores(fresh)
		s.want(len(s.record.Losses) > 0, "a loss is recorded")
		s.ends(fresh, 2+uint64(len(s.record.Losses)))
	})
}

func TestUnreportedLossOutlastsItsDirectory(t *testing.T) {
	tellStory(t, []int{1}, func(s story, hosts []*host) {
		h := hosts[0]
		s.crashes = false
		s.stores(h)
		h.cutOff = true
		fresh := s.add(1, false)
		s.stepUntilQuiet()
		s.want(s.use(fresh, true), "the operator replaces the store")
		s.stores(fresh)
		s.visit(0, fresh)
		s.stores(h)

		h.cutOff = false
		s.talk(h) // it hears of the replacement, but cannot respond
		h.cutOff = true
		s.until("the node notes the loss", func() bool { return len(h.side[lossFile]) > 0 })
		s.want(len(s.record.Losses) == 0, "the keepers do not know the loss yet")
		s.restart(h, disk{})
		h.cutOff = false
		s.stores(fresh)
		s.ends(fresh, 3)
	})
}

// The store cannot close while its slow disk is busy.
func TestReplacedStoreIsHeldUntilItCloses(t *testing.T) {
	tellStory(t, []int{1}, func(s story, hosts []*host) {
		h := hosts[0]
		s.crashes = false
		s.stores(h)
		h.cutOff = true
		fresh := s.add(1, false)
		s.stepUntilQuiet()
		s.want(s.use(fresh, true), "the operator replaces the store")
		s.stores(fresh)
		s.send(h)
		h.member.check(s.t.Context(), h.told)
		s.want(h.pending != nil, "the node is counting the message")
		h.cutOff = false
		s.talk(h)
		h.member.check(s.t.Context(), h.told)
		s.want(h.open == 1 && s.storeOf(h) == nil, "the open store takes no message")
	})
}

func TestRollbackWithoutKeepersIsNoticed(t *testing.T) {
	tellStory(t, []int{1}, func(s story, h []*host) {
		s.crashes = false
		s.stores(h[0])
		earlier, told := h[0].disk, h[0].told
		s.stores(h[0])
		s.leader = nil
		s.shutDown(h[0])
		h[0].told = told
		s.restart(h[0], earlier)
		s.refuses(h[0])
		s.advises(h[0], "outdated copy")
	})
}

func TestCopyOfAWholeDiskEndsTheOriginalOnlyIfItStores(t *testing.T) {
	for _, stores := range []bool{false, true} {
		tellStory(t, []int{1}, func(s story, hosts []*host) {
			h := hosts[0]
			s.crashes = false
			s.stores(h)
			earlier, told, side := h.disk, h.told, maps.Clone(h.side)
			s.stores(h)
			s.leader = nil
			s.shutDown(h)
			original := h.disk
			h.told = told
			h.side = side
			s.restart(h, earlier)
			s.stepUntilQuiet()
			s.want(h.open == 1, "nothing on the node shows the rollback")
			if stores {
				s.stores(h)
			}
			s.elect()
			s.refuses(h)
			s.restart(h, original)
			if stores {
				s.refuses(h)
				s.advises(h, "neither it nor the original")
			} else {
				s.stores(h)
				s.ends(h, 1)
			}
		})
	}
}

// A single store grows only to nodes to which it can connect.
func TestFormerReplicaListensForAGrowth(t *testing.T) {
	tellStory(t, []int{3, 3, 3}, func(s story, h []*host) {
		s.stores(h[2])
		s.shutDown(h[0])
		s.shutDown(h[1])
		single := s.add(1, false)
		s.stepUntilQuiet()
		s.want(s.use(single, true), "the operator chooses the single store")
		s.stores(h[2])
		s.want(h[2].open == 0 && h[2].me.Copies != "" && h[2].listens, "the former replica listens at its address")
	})
}

func TestStoreGrowsOnlyToReachableReplicas(t *testing.T) {
	tellStory(t, nil, func(s story, _ []*host) {
		first := s.add(3, true)
		s.stores(first)
		s.add(3, true)
		last := s.add(3, true)
		last.firewalled = true
		s.stores(first)
		s.crashes = false
		s.stepUntilQuiet()
		s.advises(first, "in the firewall")
		last.firewalled = false
		s.stores(last)
		s.want(len(s.intact()) == 3, "the store has grown")
		s.ends(last, 1)
	})
}
