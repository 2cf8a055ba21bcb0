package routing

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// traffic has clients connect and publishers send for some time.
func (w *world) traffic(d time.Duration, names, perStep int) {
	for end := w.now + d; w.now < end; w.run(20 * time.Millisecond) {
		for range perStep {
			n, name := w.anyNode(), user(w.rand.IntN(names))
			switch w.rand.IntN(10) {
			case 0:
				name = channel(w.rand.IntN(1 + names/20))
			case 1:
				n = w.nodes[0] // a busy publisher, whose messages can overtake each other
			}
			if w.rand.IntN(20) == 0 {
				n.connect(name)
			} else {
				n.send(name, 0)
			}
		}
	}
}

// fault injects a failure or a change, and returns its end.
func (w *world) fault(kind int) (end func()) {
	n, other := w.anyNode(), w.anyNode()
	switch kind {
	case 0: // a crash, which the keepers notice later
		n.dead = true
		return func() { w.remove(n); w.add(); w.announce(20 * time.Millisecond) }
	case 1:
		n.stalled = true
		return n.resume
	case 2:
		n.isolated = true
		return func() { n.isolated = false }
	case 3:
		w.cut(n, other, true)
		w.cut(w.nodes[0], other, true)
		n.latency = 700 * time.Millisecond
		return func() { clear(w.cuts); n.latency = time.Millisecond }
	case 4:
		n.latency = 500 * time.Millisecond
		return func() { n.latency = time.Millisecond }
	case 5: // the node stands still for longer than its lease
		n.stalled = true
		w.after(4*time.Second, func() { w.remove(n) })
		return func() { n.resume(); w.nodes = append(w.nodes, n); w.announce(20 * time.Millisecond) }
	}
	n.do(func() { n.SetOwning(false) })
	return func() { n.do(func() { n.SetOwning(true) }) }
}

const faultKinds = 7

func TestFaults(t *testing.T) {
	seeds := testsize.Pick[uint64](16, 3)
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newWorld(t, seed, []int{3, 14, 4, 5, 6, 8, 10, 30}[seed%8]) // above 10, changes are paced
			for range 8 {
				w.traffic(time.Second, 200, 10)
				end := w.fault(w.rand.IntN(faultKinds))
				w.traffic(time.Duration(4100+w.rand.IntN(3000))*time.Millisecond, 200, 10)
				w.checkCounters()
				end()
			}
			w.run(10 * time.Second)
			if w.check() < 1000 {
				t.Error("too few deliveries")
			}
			w.checkAtRest()
		})
	}
}

// checkCounters compares the cached statistics with a new count.
func (w *world) checkCounters() {
	w.t.Helper()
	for _, n := range w.nodes {
		names := 0
		for _, p := range n.owner.parts.all {
			names += p.subscribers.names()
		}
		if s, flooded := n.Stats(), n.owner.countFlooded(); s.Names != names || s.Flooded != flooded {
			w.t.Errorf("%s: %+v, want %d names and %d flooded partitions", n.name, s, names, flooded)
		}
	}
}

func TestEachOwnerHasALane(t *testing.T) {
	w := newWorld(t, 1, 3)
	gateway := w.nodes[0]
	for range 2 { // the first delivery after a change is in lane 0
		for _, owner := range w.nodes {
			gateway.connect(ownedBy(owner))
			w.run(time.Second)
			w.nodes[1].send(ownedBy(owner), 0)
		}
	}
	w.run(time.Second)
	if lanes := slices.Sorted(maps.Values(gateway.lanes)); !slices.Equal(lanes, []int{1, 2, 3}) {
		t.Errorf("lanes %v", lanes)
	}
}

// checkAtRest requires that the nodes agree on the owners again, and share the partitions evenly.
func (w *world) checkAtRest() {
	w.t.Helper()
	w.checkAgreed()
	total, mean := 0, float64(partition.Count)/float64(len(w.nodes))
	for _, n := range w.nodes {
		s := n.Stats()
		if total += s.Owned; s.Moving+s.Flooded+s.Standby+len(n.requests.open)+n.owner.serving > 0 || float64(s.Owned) < 0.85*mean || float64(s.Owned) > 1.15*mean {
			w.t.Errorf("%s: %+v with %d open requests; the mean is %.1f partitions", n.name, s, len(n.requests.open), mean)
		}
	}
	if total != partition.Count {
		w.t.Errorf("the nodes own %d partitions", total)
	}
}

func TestLargeFleet(t *testing.T) {
	size := cmp.Or(*simNodes, testsize.Pick(200, 40))
	w := newWorld(t, 1, size)
	for i := range 5 * size {
		w.anyNode().connect(user(i))
	}
	var ends []func()
	for kind := range faultKinds { // all at once
		ends = append(ends, w.fault(kind))
	}
	w.traffic(6*time.Second, 5*size, size/10)
	for _, end := range ends {
		end()
	}
	w.traffic(2*time.Second, 5*size, size/10)
	w.run(8 * time.Second)
	t.Logf("%d messages, %d deliveries, %d records", len(w.sent), w.check(), w.records)
	w.checkAtRest()
}

func TestPlannedMovesCostNoGap(t *testing.T) {
	for seed := range testsize.Pick[uint64](5, 2) {
		w := newWorld(t, seed, 4+12*int(seed%2))
		for _, n := range w.nodes {
			n.latency = time.Duration(1+w.rand.IntN(60)) * time.Millisecond
		}
		for range 4 {
			w.traffic(time.Second, 100, 20)
			n := w.anyNode()
			n.do(func() { n.SetOwning(false) })
			if w.traffic(time.Second, 100, 20); !n.Released() || n.Stats().Owned > 0 {
				t.Errorf("%s still has work as an owner: %+v", n.name, n.Stats())
			}
			n.do(func() { n.SetOwning(true) })
			joined := w.add()
			w.nodes = w.nodes[:len(w.nodes)-1] // it takes no traffic until it has met the others
			all := append(slices.Clone(w.nodes), joined)
			for _, n := range all {
				n.learn(all)
			}
			w.traffic(time.Second, 100, 20)
			w.nodes = all
		}
		w.run(time.Second)
		w.check()
		for _, n := range w.nodes {
			if n.gaps > 0 {
				t.Errorf("seed %d: %d gaps on %s", seed, n.gaps, n.name)
			}
		}
		if i := slices.IndexFunc(w.sent, func(m *sentMessage) bool { return m.result&message.Unreachable != 0 }); i >= 0 {
			t.Errorf("seed %d: message %d is unreachable", seed, i)
		}
	}
}

func TestRecordsDoNotGrowWithTheFleet(t *testing.T) {
	for _, size := range []int{6, 100} {
		w := newWorld(t, 1, size)
		entry, owner, gateway, other := w.nodes[0], w.nodes[1], w.nodes[2], w.nodes[3]
		name := ownedBy(owner)
		f := func(what string, want int, do func()) {
			t.Helper()
			before := w.records
			do()
			if w.run(time.Second); w.records-before != want {
				t.Errorf("%s with %d nodes takes %d records, want %d", what, size, w.records-before, want)
			}
		}
		f("nothing", 0, func() {})
		f("a message to an absent user", 2, func() { entry.send(name, 0) })
		f("a login", 2, func() { gateway.connect(name) })
		f("a message", 4, func() { entry.send(name, 0) })
		var buffers string
		f("a resume on another node", 7, func() {
			other.connect(name)
			other.do(func() {
				other.Recall(&Recall{Name: name, Epoch: gateway.self.Epoch, Cut: func() {}, Done: func(b [][]byte, exact bool) { buffers = fmt.Sprintf("%s %t", b, exact) }})
			})
		})
		if want := "[" + gateway.name + "] true"; buffers != want {
			t.Errorf("recalled %s, want %s", buffers, want)
		}
	}
}

// Without pacing, every join makes every pair of nodes exchange several records.
func TestManyJoinsAreCollected(t *testing.T) {
	size := testsize.Pick(100, 40)
	w := newWorld(t, 1, 2)
	for len(w.nodes) < size {
		w.add()
		w.announce(20 * time.Millisecond)
		w.run(100 * time.Millisecond)
	}
	w.run(5 * time.Second)
	w.checkAtRest()
	if perPair := w.records / (size * (size - 1)); perPair > 15 {
		t.Errorf("%d records for each pair of nodes", perPair)
	}
}

// The keepers take no part in this.
func TestFailedNodeAffectsOnlyItsNames(t *testing.T) {
	w := newWorld(t, 1, 10)
	entry, owner, gateway, failed := w.nodes[0], w.nodes[1], w.nodes[2], w.nodes[6]
	other, own := gateway.connect(ownedBy(owner)), gateway.connect(ownedBy(failed))
	w.run(time.Second)
	failed.dead = true
	for range 20 {
		m := entry.send(other.name, 0)
		if w.run(TickEvery); m.result != message.Routed || m.answerAt-m.at > 5*time.Millisecond {
			t.Fatalf("a message for another owner: %+v", m)
		}
	}
	entry.send(own.name, 0)
	if w.run(5 * time.Millisecond); len(own.got) != 1 || gateway.gaps > 0 {
		t.Errorf("5 s after the crash: %d messages, %d gaps", len(own.got), gateway.gaps)
	}
}

func TestDuplicatesAreDroppedFleetWide(t *testing.T) {
	w := newWorld(t, 1, 4)
	owner, name := w.nodes[3], ownedBy(w.nodes[3])
	f := func(what string, from int, want message.Outcome) {
		t.Helper()
		m := w.nodes[from].send(name, 7)
		if w.run(time.Second); m.result != want {
			t.Errorf("%s: result %b, want %b", what, m.result, want)
		}
	}
	f("to an absent user", 0, 0)
	w.nodes[2].connect(name)
	w.run(time.Second)
	f("the retry", 1, message.Routed)
	f("through another node", 0, message.Duplicate)
	owner.do(func() { owner.SetOwning(false) })
	w.run(time.Second)
	f("after a move", 1, message.Duplicate)
	w.run(time.Minute)
	f("after the window", 1, message.Routed)
}

func TestFullLinkDropsWithAGap(t *testing.T) {
	w := newWorld(t, 1, 3)
	gateway := w.nodes[2]
	c := gateway.connect(ownedBy(w.nodes[1]))
	w.run(time.Second)
	gateway.full = true
	m := w.nodes[0].send(c.name, 0)
	if w.run(time.Second); m.delivered != 0 || m.answerAt == 0 || gateway.gaps != 1 {
		t.Errorf("%+v, %d gaps", m, gateway.gaps)
	}
}

func TestSlowGatewayHoldsOnlyItsPublisher(t *testing.T) {
	w := newWorld(t, 1, 3)
	w.limits.Window = 1000
	messages := slices.Repeat([]Message{{To: ownedBy(w.nodes[1]), Body: make([]byte, 400)}}, 5)
	if n := w.nodes[0]; n.Publish(Publisher{Receipt: 1}, messages) != 3 || n.Publish(Publisher{Receipt: 1}, messages) != 0 || n.Publish(Publisher{Receipt: 2}, messages) != 3 {
		t.Error("the window is not per publisher")
	}
}

// A node that has lost its keepers does not learn of a new node, and must not hide that node's users.
func TestOwnerWithAnOldMemberListIsAvoided(t *testing.T) {
	w := newWorld(t, 1, 3)
	formerlyOwned, joined := ownedBy(w.nodes[2]), w.add()
	for _, n := range w.nodes[:2] {
		n.learn(w.nodes)
	}
	joined.learn([]*simNode{w.nodes[0], w.nodes[1], joined})
	w.run(5 * time.Second)
	c := joined.connect(formerlyOwned)
	w.run(time.Second)
	w.nodes[0].send(c.name, 0)
	if w.run(time.Second); len(c.got) != 1 {
		t.Error("the message did not arrive")
	}
}

func TestPresence(t *testing.T) {
	w := newWorld(t, 1, 5)
	const room = "room"
	var owner *simNode
	others := slices.DeleteFunc(slices.Clone(w.nodes), func(n *simNode) bool {
		if n.routes.ownerOf(groupPartition(room)) == n.self {
			owner = n
		}
		return owner == n
	})
	watcher := others[0]
	attend := func(n *simNode, user string, present bool) func() {
		return func() { n.do(func() { n.Attend(room, user, "", present) }) }
	}
	f := func(what string, do func(), want ...string) {
		t.Helper()
		watcher.frames = nil
		do()
		if w.run(10 * time.Second); !slices.Equal(watcher.frames, want) {
			t.Errorf("%s: %v, want %v", what, watcher.frames, want)
		}
	}
	f("an earlier member", attend(others[1], "ann", true))
	f("the own join", attend(watcher, "me", true), "+me")
	f("a join elsewhere", attend(owner, "bob", true), "+bob")
	f("a second node", attend(others[2], "ann", true))
	f("one of two nodes", attend(others[1], "ann", false))
	f("a move", func() { owner.do(func() { owner.SetOwning(false) }) })
	f("a move back", func() { owner.do(func() { owner.SetOwning(true) }) })
	f("a crash of the owner", func() { owner.dead = true }, "-bob")
	f("a further member", attend(others[3], "cy", true), "+cy")
	f("new info", func() { others[3].do(func() { others[3].Attend(room, "cy", "7", true) }) }, "+cy7")
	f("a crash of a gateway", func() { others[3].dead = true }, "-cy7")
	w.limits.RoomUsers = 2
	f("too many", attend(others[1], "dan", true))
	f("few enough again", attend(others[1], "dan", false))
	f("the last node", attend(others[2], "ann", false), "-ann")
}

func TestRoomsAgreeAfterFaults(t *testing.T) {
	for seed := range testsize.Pick[uint64](10, 2) {
		w := newWorld(t, seed, 5+15*int(seed%2))
		for range 6 {
			end := w.fault(w.rand.IntN(faultKinds))
			for range 100 {
				n := w.anyNode()
				n.do(func() {
					n.Attend(fmt.Sprint("room", w.rand.IntN(8)), fmt.Sprint(w.rand.IntN(6)), "", w.rand.IntN(2) == 0)
				})
				w.run(50 * time.Millisecond)
			}
			end()
		}
		w.run(10 * time.Second)
		truth, views := map[string]map[string]string{}, map[*roomView]string{}
		for _, n := range w.nodes {
			for _, s := range n.gateway.local {
				for group, v := range s.rooms {
					if views[v] = group; truth[group] == nil {
						truth[group] = map[string]string{}
					}
					maps.Copy(truth[group], v.here)
				}
			}
		}
		for v, group := range views {
			if !maps.Equal(v.all, truth[group]) {
				t.Errorf("seed %d: a node lists %v in %s, want %v", seed, v.all, group, truth[group])
			}
		}
	}
}

func TestAnswerKeepsItsCounts(t *testing.T) {
	want := Answer{Serial: 9, Results: []message.Outcome{message.Routed, 0}, Counts: Counts{0: 3, 2: 1, CountKept: 2}}
	if got := readAnswer(kindAnswer, newReader(want.appendRecord(nil)[1:])); got.Counts != want.Counts || !slices.Equal(got.Results, want.Results) {
		t.Errorf("got %+v", got)
	}
}

// A successor process knows the rooms, and tells a node that its predecessor could not reach.
func TestExport(t *testing.T) {
	w := newWorld(t, 1, 2)
	old, away := w.nodes[0], w.nodes[1]
	away.connect(user(1))
	old.do(func() { old.Attend("room", "ann", "", true) })
	w.run(time.Second)
	away.stalled = true
	w.run(4 * time.Second)
	old.send(user(1), 0)
	w.run(time.Second)
	old.dead, w.nodes = true, w.nodes[1:]
	w.started = 0 // the same name and epoch
	successor := w.add()
	for _, record := range old.Export() {
		if err := successor.Import(record); err != nil {
			t.Fatal(err)
		}
	}
	successor.do(func() { successor.Attend("room", "ann", "", true) })
	away.resume()
	w.announce(0)
	if w.run(time.Second + gapQuiet); away.gaps == 0 || len(successor.frames) > 0 {
		t.Errorf("%d gaps, frames %v", away.gaps, successor.frames)
	}
}

func FuzzReceive(f *testing.F) {
	for _, kind := range "HSXMFUBNKPDAIJLRCWEYG123m" {
		f.Add([]byte{byte(kind), 1, 1, 1, 0, 1, 2, 3, 4, 5, 6, 7, 8, 0, 0})
	}
	f.Add((&Batch{Messages: []Message{{To: 1, ID: 2, Body: []byte("body")}}}).appendRecord(nil, kindPublish, nil))
	f.Add(rosterRecord("room", rosterComplete, map[string]string{"ann": "{}"}))
	f.Fuzz(func(t *testing.T, record []byte) {
		w := &world{t: t, now: time.Hour, limits: Limits{Silence: silence}}
		n := &simNode{w: w}
		n.Node = New("a", "", 0, newView("a", n), n)
		n.SetMembers([]Member{{Name: "b", Link: &simLink{from: n, to: n}}})
		_ = n.Receive("b", Decode(record))
		_ = n.Import(record)
		n.Flush()
		n.Tick()
	})
}

// A node that is left alone does not route its messages, and so cannot say which of them a returning node has missed.
func TestOnlyPeerGetsAGapWhenItReturns(t *testing.T) {
	w := newWorld(t, 1, 2)
	away := w.nodes[1]
	away.connect(user(1))
	w.run(time.Second)
	away.stalled = true
	w.remove(away)
	w.run(time.Second)
	away.resume()
	w.nodes = append(w.nodes, away)
	w.announce(0)
	if w.run(time.Second); away.gaps == 0 {
		t.Error("no gap")
	}
}

// A restarted node knows that there are other nodes before it reaches them.
// A successor process has receivers from the start, and those have missed nothing.
func TestNodeThatServesBeforeItJoinsReportsLosses(t *testing.T) {
	f := func(what string, do func(late *simNode), oldGaps, lateGaps bool) {
		t.Helper()
		w := newWorld(t, 1, 2)
		old := w.nodes[0]
		old.connect(user(1))
		w.run(time.Second)
		late := w.add()
		late.do(func() { late.ExpectMembers(true) })
		do(late)
		w.run(time.Second)
		w.announce(0)
		if w.run(time.Second); old.gaps > 0 != oldGaps || late.gaps > 0 != lateGaps {
			t.Errorf("%s: %d gaps on another node, and %d on this one", what, old.gaps, late.gaps)
		}
	}
	f("inherited receiver", func(late *simNode) { late.do(func() { late.Subscribe(user(2)) }) }, false, false)
	f("message", func(late *simNode) { late.send(user(1), 0) }, true, false)
	f("login", func(late *simNode) { late.connect(user(2)) }, false, true)
}

func TestLeavingNodeReportsMessagesWithoutOutcome(t *testing.T) {
	w := newWorld(t, 1, 3)
	entry, owner, gateway := w.nodes[0], w.nodes[1], w.nodes[2]
	name := ownedBy(owner)
	gateway.connect(name)
	w.run(time.Second)
	w.cut(entry, owner, true)
	entry.send(name, 0)
	entry.do(entry.Leave)
	if w.run(100 * time.Millisecond); gateway.gaps == 0 {
		t.Error("no gap")
	}
}

// The node that has lost a message is gone before the gateway is back.
func TestGatewayNoticesThatItsMarkersAreGone(t *testing.T) {
	for _, ownedByGateway := range []bool{false, true} {
		w := newWorld(t, 1, 3)
		entry, gateway := w.nodes[0], w.nodes[2]
		name := ownedBy(map[bool]*simNode{false: entry, true: gateway}[ownedByGateway])
		gateway.connect(name)
		w.run(time.Second)
		gateway.stalled = true
		entry.send(name, 0)
		w.run(2 * silence)
		entry.stalled = true
		w.remove(entry)
		w.run(time.Second)
		gateway.resume()
		if w.run(2 * silence); gateway.gaps == 0 {
			t.Errorf("no gap for a name that the gateway owns: %t", ownedByGateway)
		}
	}
}
