package service

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"unsafe"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// loop stands for the connections of a loop, on a virtual clock.
type loop struct {
	*Unserved
	wanted          Wanted
	now             uint32
	in              map[uint32]bool
	overdue, behind bool
	silent          bool
	holding         bool
	missed          uint64
}

func newLoop() *loop {
	l := &loop{now: math.MaxUint32 - 20_000, in: map[uint32]bool{}} // the clock wraps
	l.Unserved = NewUnserved(&l.wanted)
	return l
}

func (l *loop) Silent(uint32) bool          { return l.silent }
func (l *loop) Backlog(uint32) (bool, bool) { return l.overdue, l.behind }
func (l *loop) Held(_, _ uint32) bool       { return l.holding }
func (l *loop) Missed(_ uint32, n uint64)   { l.missed += n }
func (l *loop) Served(slot uint32)          { delete(l.in, slot) }

func (l *loop) enter(slot uint32, user string) {
	if !l.in[slot] {
		l.in[slot] = true
		l.Add(slot, 0, Hash(user))
	}
}

func (l *loop) fail(slot uint32, h Harm) {
	l.enter(slot, fmt.Sprint("u", slot))
	l.Fail(slot, h, "reason", l.now)
}

func (l *loop) refuse(slot uint32, group string) {
	l.enter(slot, fmt.Sprint("u", slot))
	l.Refuse(slot, Refusal{Group: group, Reason: "forbidden", At: l.now})
}

// after lets seconds pass, and returns the number of unserved users.
func (l *loop) after(seconds int) int {
	for range 10 * seconds {
		l.now += 100
		l.Sweep(l, l.now)
	}
	var all pushdapi.Numbers
	for _, users := range l.Users() {
		all = pushdapi.AddToSketch(all, users...)
	}
	return int(pushdapi.SketchCount(all))
}

func expect(t *testing.T, what string, got, want int) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: got %d, want %d", what, got, want)
	}
}

func TestUserIsUnservedUntilThatUserIsServed(t *testing.T) {
	for _, harm := range []Harm{Dropped, Gap, Delayed} {
		l := newLoop()
		l.fail(1, harm)
		l.fail(2, harm)
		l.after(2)
		l.Delivered(1, true, l.now)
		expect(t, "a timely message right after the failure", l.after(20), 2)
		l.Delivered(1, true, l.now)
		expect(t, "a timely message for one of two users", l.after(1), 1)
		l.overdue = true
		expect(t, "messages still wait", l.after(600), 1)
		l.overdue = false
		expect(t, "nothing is owed", l.after(1), 0)
		expect(t, "entries left", len(l.entries)+len(l.index)+len(l.in), 0)
	}
}

func TestLateReaderAndHeldMessage(t *testing.T) {
	l := newLoop()
	l.behind = true
	l.fail(1, Behind)
	expect(t, "while the client is behind", l.after(600), 1)
	l.silent = true
	expect(t, "while it is silent", l.after(1), 0)
	l.silent = false
	l.behind = false
	expect(t, "when it has caught up", l.after(1), 0)

	l.holding = true
	l.fail(1, Delayed)
	l.Hold(1, l.now)
	expect(t, "while its message waits before the queue", l.after(600), 1)
	l.holding = false
	expect(t, "when nothing is owed", l.after(31), 0)
}

func TestRefusedSubscriptionLastsAndCountsItsMessages(t *testing.T) {
	l := newLoop()
	l.wanted.Published([]byte("a"))
	l.refuse(1, "a")
	l.refuse(1, "a")
	l.refuse(1, "b")
	l.refuse(2, "a")
	for _, group := range []string{"a", "a", "b", "c", ""} {
		l.wanted.Published([]byte(group))
	}
	l.after(20)
	l.Delivered(1, true, l.now)
	expect(t, "users after an hour", l.after(3600), 2)
	expect(t, "missed messages", int(l.missed), 5)
	l.Settle(1, "a")
	expect(t, "with one group still missing", l.after(1), 2)
	if harms := l.Harms(1, l.now); len(harms) != 1 || harms[0].Group != "b" || harms[0].Seconds != 3621 {
		t.Fatalf("got %+v", harms)
	}
	l.Settle(1, "b")
	l.Remove(2)
	expect(t, "after a join and a close", l.after(1), 0)
	expect(t, "names left", len(l.wanted.groups)+len(l.refused.bySlot)+l.refused.count, 0)
}

func TestRefusedNamesAreLimited(t *testing.T) {
	l := newLoop()
	l.refuse(1, strings.Repeat("x", groupBytesMax+1))
	expect(t, "names", len(l.wanted.groups), 0)
	expect(t, "users", l.after(60), 1)
	for i := range 1000 {
		l.refuse(2, fmt.Sprint(i))
	}
	expect(t, "names", len(l.wanted.groups), refusalsPerConn)
}

func TestLargeSetIsEstimatedAndSurvivesChurn(t *testing.T) {
	if size := unsafe.Sizeof(entry{}); size > 120 {
		t.Errorf("an entry has %d bytes", size)
	}
	const conns, users = 3 * sweepMax, sweepMax
	l := newLoop()
	l.behind = true
	for slot := uint32(1); slot <= conns; slot++ {
		l.enter(slot, fmt.Sprint("u", slot%users))
		l.Fail(slot, Behind, "ping", l.now)
	}
	l.Sweep(l, l.now) // a round is under way while connections close and slots are used again
	for slot := uint32(1); slot <= conns; slot += 2 {
		l.Remove(slot)
		l.Add(slot, 0, Hash(fmt.Sprint("u", slot%users)))
		l.Fail(slot, Behind, "ping", l.now)
	}
	if got := l.after(3); got < users*3/4 || got > users*5/4 {
		t.Errorf("got %d users, want about %d", got, users)
	}
	expect(t, "entries", len(l.entries), conns)
	for slot := uint32(1); slot <= conns; slot++ {
		expect(t, "slot of an entry", int(l.entry(slot).slot), int(slot))
	}
}

func TestCensusCountsUsersAndNotConnections(t *testing.T) {
	f := func(users, connsEach int, tolerance float64) {
		t.Helper()
		var c Census
		for i := range users * connsEach {
			c.Enter(1, uint64(i), Member{User: Hash(fmt.Sprint("u", i%users))})
		}
		c.Enter(2, math.MaxUint64, Member{User: Hash("other")})
		online := c.Count(0)
		if got := float64(online[1].Users); math.Abs(got-float64(users)) > tolerance*float64(users) || online[2].Users != 1 || len(c.apps[1].sample) > sampleMax {
			t.Errorf("%d users with %d connections each: got %v, and %d in the other application", users, connsEach, got, online[2].Users)
		}
		for i := range users * connsEach {
			c.Leave(1, uint64(i))
		}
		expect(t, "applications left", len(c.Count(0)), 1)
		expect(t, "logins after all users have left", int(c.Logins(1)), users*connsEach)
	}
	f(60, 1, 0)
	f(60, 3, 0)
	f(50_000, 1, 0.001)
	f(20_000, 3, 0.01)
}

func TestLedger(t *testing.T) {
	var l Ledger
	shop := l.Of(1)
	shop.Waive()
	shop.Owe(5)
	var written Deliveries
	written.Add(pushdapi.Timely)
	written.Add(3 * pushdapi.Timely)
	shop.Deliver(written)
	shop.Lose(Loss(push.DropOverflow), 1)
	shop.Lose(LossGap, 1)
	if got, want := fmt.Sprint(l.Totals()), "map[1:{4 2 1 map[gap:1 overflow:1] 4 0 0 0}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
