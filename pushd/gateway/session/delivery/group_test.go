package delivery_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
)

func TestBindAndUnbind(t *testing.T) {
	r := sessiontest.New(t, "conn.groups_max", "3", "groups.max", "4")
	a, b := r.WS("user=a&group=g"), r.WS("user=b")
	a.Ask(`{"type":"bind","group":"g"}`, "ok", "") // twice is once
	b.Ask(`{"type":"bind","group":"g","ref":"x"}`, "ok", "")
	r.SendGroup("g", "1", 0)
	a.ExpectData("1")
	b.ExpectData("1")
	a.Ask(`{"type":"unbind","group":"g"}`, "ok", "")
	a.Ask(`{"type":"unbind","group":"g"}`, "error", "group")
	a.Ask(`{"type":"unbind","group":"never"}`, "error", "group")
	r.SendGroup("g", "2", 0)
	b.ExpectData("2")
	a.Ask(`{"type":"bind","group":"x"}`, "ok", "")
	a.Ask(`{"type":"bind","group":"y"}`, "ok", "")
	a.Ask(`{"type":"bind","group":"z"}`, "ok", "")
	a.Ask(`{"type":"bind","group":"g"}`, "error", "group") // conn.groups_max
	b.Ask(`{"type":"bind","group":"w"}`, "error", "group") // groups.max
	a.Ask(`{"type":"unbind","group":"z"}`, "ok", "")
	b.Ask(`{"type":"bind","group":"w"}`, "ok", "")
	r.SendGroup(sessiontest.Everyone, "3", 0)
	a.ExpectData("3")
	b.ExpectData("3")
	a.Conn.Close()
	b.Conn.Close()
	r.Eventually("groups end with their members", func() bool { return r.Node.Router.Counts().Groups == 0 && r.Groups.Len() == 0 })
}

// counted opens a receipt for one broadcast item and waits for its end.
func counted(r *sessiontest.Rig, send func(id uint32)) receipt.Counts {
	r.T.Helper()
	rc := r.Node.Receipts.Open()
	defer rc.Close()
	rc.Expect(1)
	send(rc.ID())
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if err := rc.Wait(ctx); err != nil {
		r.T.Fatalf("receipt: %v, %+v", err, rc.Counts())
	}
	return rc.Counts()
}

func TestBroadcastReachesEveryOpenConnectionOnce(t *testing.T) {
	const n = 30
	r := sessiontest.New(t, "broadcast.slice", "4")
	var clients []*sessiontest.Client
	for i := range n {
		switch i % 3 {
		case 0:
			clients = append(clients, r.WS("user=u"))
		case 1:
			clients = append(clients, r.Stream("user=u", "text/event-stream"))
		case 2:
			clients = append(clients, r.Stream("user=u", "*/*"))
		}
	}
	r.Raw() // a handshake under way gets nothing
	for _, i := range []int{3, 10, 11, 29} {
		clients[i].Conn.Close()
		clients[i] = nil
	}
	r.Eventually("four gone", func() bool { return r.Node.Router.Counts().Links == n-4 })
	c := counted(r, func(id uint32) { r.SendGroup(sessiontest.Everyone, "1", id) })
	if c.Delivered != n-4 {
		t.Errorf("delivered to %d, want %d", c.Delivered, n-4)
	}
	r.Send("u", "2", slab.Meta{}) // right behind it, so nothing came in between
	for _, c := range clients {
		if c != nil {
			c.ExpectData("1")
			c.ExpectData("2")
		}
	}
}

// Members leave and join while a walk is under way, one connection per turn.
func TestGroupWalkWithMembersComingAndGoing(t *testing.T) {
	const n = 40
	r := sessiontest.New(t, "broadcast.slice", "1", "close.wait", "100ms")
	var clients []*sessiontest.Client
	for range n {
		clients = append(clients, r.WS("user=u&group=g"))
	}
	var slots []uint32
	r.Do(func() {
		for s := uint32(1); s < r.Conns.High(); s++ {
			slots = append(slots, s)
		}
	})
	// The walk goes from the member that came last to the first.
	c := counted(r, func(id uint32) {
		r.SendGroup("g", "1", id)
		for i := 0; i < n; i += 4 {
			r.Do(func() {
				slot := slots[i]
				switch conn := r.Conns.Conn(slot); i % 8 {
				case 0:
					r.Out.End(slot, output.Abort, push.CloseKicked, "")
				default:
					_ = r.Members.Unbind(slot, conn, "g")
				}
			})
		}
	})
	late := r.WS("user=u&group=g")
	got := uint64(0)
	r.SendGroup(sessiontest.Everyone, "2", 0)
	for i, c := range clients {
		f, err := c.TryRead()
		if err != nil {
			continue
		}
		if f.Num("data") == 1 {
			got++
			if f, err = c.TryRead(); err != nil {
				continue
			}
		} else if i%4 != 0 {
			t.Errorf("member %d that stayed got %v", i, f)
		}
		if f.Num("data") != 2 {
			t.Errorf("member %d got %v at the end", i, f)
		}
	}
	late.ExpectData("2")
	// The receipt also counts clients that were disconnected before they read the message.
	if c.Delivered < got || c.Delivered > got+n/8 || c.Delivered < n*3/4 {
		t.Errorf("receipt says %d, %d clients saw it", c.Delivered, got)
	}
	r.Do(func() {
		if r.Delivery.Active() {
			t.Error("a walk is left")
		}
	})
}

// A paced broadcast that comes to a loop without connections ends at once: when
// the loop itself is ending, no turn would come back to it.
func TestBroadcastToNobodyIsReleased(t *testing.T) {
	r := sessiontest.New(t, "broadcast.rate_max", "1")
	c := counted(r, func(id uint32) {
		r.Do(func() { r.Delivery.ExhaustBudget() })
		r.SendGroup(sessiontest.Everyone, "1", id)
	})
	if c.Delivered != 0 {
		t.Errorf("delivered to %d", c.Delivered)
	}
	r.Eventually("released", func() bool { return r.Node.Messages.Bytes() == 0 })
}

// The pace is an upper bound; what goes to one user goes on meanwhile.
func TestBroadcastPace(t *testing.T) {
	const n, rate = 40, 100 // all fit into one slice
	r := sessiontest.New(t, "broadcast.rate_max", fmt.Sprint(rate))
	one := r.WS("user=one")
	for range n {
		r.WS("user=many")
	}
	from := r.Node.Clock.Now()
	r.SendGroup(sessiontest.Everyone, `"all"`, 0)
	for i, done := 1, false; !done; i++ {
		r.Send("one", fmt.Sprint(i), slab.Meta{})
		for f := one.Read(); f.Num("data") != i; f = one.Read() {
			if fmt.Sprint(f["data"]) != "all" {
				t.Fatalf("frame %v, want %d", f, i)
			}
		}
		r.Do(func() {
			served := float64(r.Conns.Totals.Offered) - float64(i)
			if most := 2*rate/10 + rate*float64(r.Loop.Now()-from)/1e9; served > most {
				t.Fatalf("%.0f served, at most %.1f may be by now", served, most)
			}
			done = !r.Delivery.Active()
		})
	}
}

// A message arrives in each turn, so the walks would all be at different members.
func TestBusyGroupSharesWrites(t *testing.T) {
	const members, messages = 40, 30
	r := sessiontest.New(t, "broadcast.slice", "2")
	var clients []*sessiontest.Client
	for i := range members {
		clients = append(clients, r.WS(fmt.Sprintf("user=u%d&group=g", i)))
	}
	idx, _ := r.Node.Router.GroupLookup([]byte("g"))
	var writes uint64
	r.Do(func() {
		before := r.Conns.Totals.Writes
		for i := range messages {
			r.Table.Item(&reactor.Item{Kind: reactor.KindGroup, H: push.Handle(idx), Msg: r.Message(fmt.Sprint(i), slab.Meta{})})
			r.Table.Turn()
		}
		for r.Table.Turn() {
		}
		writes = r.Conns.Totals.Writes - before
	})
	if writes > 3*members {
		t.Errorf("%d writes for %d messages to %d members", writes, messages, members)
	}
	for _, c := range clients {
		for i := range messages {
			c.ExpectData(fmt.Sprint(i))
		}
	}
}

// A broadcast that is held back by its pace goes on when the knob lets it.
func TestBroadcastPaceIsTurnedUp(t *testing.T) {
	r := sessiontest.New(t, "broadcast.rate_max", "1")
	var clients []*sessiontest.Client
	for range 24 {
		clients = append(clients, r.WS("user=many"))
	}
	r.Do(func() {
		for range 12 { // each reaches one client at once
			r.Table.Item(&reactor.Item{Kind: reactor.KindAll, Msg: r.Message("1", slab.Meta{})})
		}
		r.Table.Turn()
	})
	r.Eventually("held back", func() bool {
		return r.Conns.Totals.Offered == 12 && r.Delivery.Active() && !r.Delivery.Busy()
	})
	r.SetKnob("broadcast.rate_max", "0")
	for _, c := range clients {
		c.ExpectData("1") // with the debt of 12 s it would be too late
	}
}
