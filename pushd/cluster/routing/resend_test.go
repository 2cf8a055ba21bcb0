package routing

import (
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/message"
)

func TestResendBufferIsBounded(t *testing.T) {
	w := newWorld(t, 1, 3)
	entry, owner := w.nodes[0], w.nodes[1]
	c := w.nodes[2].connect(ownedBy(owner))
	w.run(time.Second)
	w.limits.Buffer = 10 * (&Message{Body: make([]byte, 4)}).size()
	owner.dead = true
	for range 20 {
		entry.send(c.name, 0)
	}
	if s := entry.Stats(); len(w.sent) != 10 || s.Buffered != w.limits.Buffer {
		t.Errorf("%d messages were taken: %+v", len(w.sent), s)
	}
	w.run(2 * silence)
	if s := entry.Stats(); len(c.got) != 10 || c.gapAt != 0 || s.Buffered != 0 || s.Resent != 10 {
		t.Errorf("client %+v, entry node %+v", c, s)
	}
}

func TestRetryIsDroppedAfterTheOwnerHasCrashed(t *testing.T) {
	w := newWorld(t, 1, 3)
	owner, name := w.nodes[1], ownedBy(w.nodes[1])
	owner.connect(name)
	w.nodes[0].send(name, 7)
	w.run(time.Second)
	owner.dead = true
	c := w.nodes[2].connect(name)
	w.run(2 * silence)
	retry := w.nodes[2].send(name, 7)
	w.run(time.Second)
	if retry.result != message.Duplicate || len(c.got) > 0 {
		t.Errorf("result %b, %d deliveries", retry.result, len(c.got))
	}
}

func TestGapSparesOtherNamesOfThePartition(t *testing.T) {
	w := newWorld(t, 1, 3)
	gateway, i := w.nodes[2], 1
	for user(i).Partition() != user(0).Partition() {
		i++
	}
	addressed, neighbor := gateway.connect(user(0)), gateway.connect(user(i))
	w.run(2 * silence)
	gateway.stalled = true
	w.nodes[0].send(addressed.name, 0)
	w.run(2 * silence)
	gateway.resume()
	w.run(3 * silence)
	if addressed.gapAt == 0 || neighbor.gapAt != 0 {
		t.Errorf("addressed %+v, neighbor %+v", addressed, neighbor)
	}
}

func TestMarkersMergeIntoPartitions(t *testing.T) {
	var m markers
	for i := range markedMax + 1 {
		m.addName(user(i), time.Hour)
	}
	var w writer
	m.write(&w, time.Hour)
	got := readMarkers(newReader(w), time.Hour)
	_, merged := got.partitions[user(markedMax).Partition()]
	if len(got.names) != markedMax || !merged || !slices.Equal(got.allPartitions(), m.allPartitions()) {
		t.Errorf("%d names, partitions %v", len(got.names), got.partitions)
	}
}

// The gateway is upgraded between a delivery and its repeat.
func TestSuccessorDropsRepeats(t *testing.T) {
	w := newWorld(t, 1, 2)
	m := Message{To: user(1), number: 5}
	w.nodes[0].gateway.repeats.of(9, 3, w.now).add(&m, nil, w.now)
	successor := w.add()
	for _, record := range w.nodes[0].Export() {
		if err := successor.Import(record); err != nil {
			t.Fatal(err)
		}
	}
	if seen := successor.gateway.repeats.of(9, 0, w.now); !seen.covers(&m) || seen.covers(&Message{To: user(2), number: 4}) {
		t.Errorf("%+v", seen)
	}
}

// A replay buffer must not leave a gateway before the markers for it have arrived.
func TestRecallWaitsForMarkers(t *testing.T) {
	w := newWorld(t, 1, 4)
	entry, owner, gateway, next := w.nodes[0], w.nodes[1], w.nodes[2], w.nodes[3]
	c := gateway.connect(ownedBy(owner))
	w.run(time.Second)
	gateway.stalled = true
	entry.send(c.name, 0)
	w.run(2 * silence)
	w.cut(entry, gateway, true)
	gateway.resume()
	next.connect(c.name)
	w.run(time.Second / 2)
	recalled := false
	next.do(func() {
		next.Recall(&Recall{Name: c.name, Cut: func() {}, Done: func(buffers [][]byte, _ bool) { recalled = len(buffers) == 1 && c.gapAt != 0 }})
	})
	w.run(3 * time.Second / 2)
	clear(w.cuts)
	w.run(silence)
	if !recalled {
		t.Error("the buffer was not recalled, or lacks the gap")
	}
}

// One entry node links to an owner later than the gateways do, as after that owner's restart.
// The log asks again after an inexact result.
func TestRecallIsExactOnlyWhenADetourIsOver(t *testing.T) {
	w := newWorld(t, 1, 4)
	entry, owner, gateway, next := w.nodes[0], w.nodes[1], w.nodes[2], w.nodes[3]
	c := gateway.connect(ownedBy(owner))
	next.connect(c.name)
	w.run(time.Second)
	w.cut(entry, owner, true)
	entry.send(c.name, 0)
	w.run(3 * silence)
	entry.send(c.name, 0)
	clear(w.cuts)
	w.run(time.Second)
	for _, want := range []bool{false, true} {
		recalled := !want
		next.do(func() {
			next.Recall(&Recall{Name: c.name, Cut: func() {}, Done: func(buffers [][]byte, exact bool) { recalled = len(buffers) == 1 && exact }})
		})
		w.run(silence + TickEvery)
		if recalled != want || len(c.got) != 2 {
			t.Errorf("exact buffer: %v, want %v; messages: %v", recalled, want, c.got)
		}
	}
}

// The owner's previous process has taken the first message with it.
func TestSuccessorDoesNotOvertakeALostFlight(t *testing.T) {
	w := newWorld(t, 1, 3)
	entry, owner := w.nodes[0], w.nodes[1]
	c := w.nodes[2].connect(ownedBy(owner))
	w.run(time.Second)
	entry.send(c.name, 0)
	entry.links[owner].queue = nil
	entry.send(c.name, 0)
	w.run(time.Second)
	entry.do(func() { entry.Up(owner.name) })
	w.run(2 * silence)
	if !slices.Equal(c.got, []int{0, 1}) {
		t.Errorf("got %v", c.got)
	}
}
