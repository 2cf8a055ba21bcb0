package input_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// confirmingInbox leaves the results of ConfirmAck to the test.
type confirmingInbox struct {
	sessiontest.LateStore
	writes chan func(error)
}

func (in *confirmingInbox) ConfirmAck(_ string, _ uint64, done func(error)) { in.writes <- done }

func TestAckIsConfirmedOnlyAfterTheStoreHasIt(t *testing.T) {
	in := &confirmingInbox{sessiontest.LateStore{Open: true, Acks: map[string]uint64{}}, make(chan func(error), 2)}
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Store.Inbox = in })
	c := r.WS("user=u&resume=1&ack=0&last=" + sessiontest.PositionOf("u", 100))
	pos := c.ExpectData("news").Str("pos")
	expectNoResponse := func() {
		t.Helper()
		r.Eventually("the ack reaches the store", func() bool { return len(in.writes) > 0 })
		r.Do(func() { r.Out.Event(1, r.Conns.Conn(1), protocol.Pong{}) }) // a marker that bypasses the responses
		c.ExpectType("pong")
	}
	const bySeq = `{"type":"ack","seq":1,"ref":1}`

	c.Say(bySeq)
	expectNoResponse()
	(<-in.writes)(store.ErrUnavailable)
	if code := c.ExpectType("error").Str("code"); code != "busy" {
		t.Errorf("a failed write is reported as %q", code)
	}

	c.Say(bySeq) // acknowledges nothing new, but must wait too
	expectNoResponse()
	r.Do(func() {
		r.In.Quiesce()
		d := handover.Conn{Slot: 1}
		r.Positions.HandOver(1, &d)
		r.Positions.TakeOver(r.Conns.Conn(1), &d)
	})
	c.ExpectType("error")
	(<-in.writes)(nil)

	c.Say(bySeq) // also after an upgrade
	expectNoResponse()
	(<-in.writes)(nil)
	c.ExpectType("ok")

	c.Say(fmt.Sprintf(`{"type":"ack","pos":%q,"ref":1}`, pos)) // for the user and for the groups
	for range 2 {
		expectNoResponse()
		(<-in.writes)(nil)
	}
	c.ExpectType("ok")
}

func TestResponsesKeepTheOrderOfCommands(t *testing.T) {
	holdMax := time.Hour
	f := func(name string, pings int, wantAck string, release func(r *sessiontest.Rig, first, second func(error))) {
		t.Run(name, func(t *testing.T) {
			in := &confirmingInbox{sessiontest.LateStore{Open: true, Acks: map[string]uint64{}}, make(chan func(error), 2)}
			r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Store.Inbox = in })
			r.SetKnob(r.Node.Knobs.ReadRate.Name(), "0")
			r.Do(func() { r.In.SetHoldMax(holdMax) })
			c := r.WS("user=u&resume=1&ack=0&last=" + sessiontest.PositionOf("u", 100))
			c.ExpectData("news")
			c.Say(`{"type":"ack","seq":1,"ref":1}`)
			c.Say(`{"type":"unbind","group":"other","ref":2}`)
			c.Say(`{"type":"ack","seq":1,"ref":3}`)
			want := []string{wantAck, "error", wantAck}
			for range pings {
				want = append(want, "pong")
				c.Say(fmt.Sprintf(`{"type":"ping","ref":%d}`, len(want)))
			}
			release(r, <-in.writes, <-in.writes)
			for i, typ := range want {
				if ref := c.ExpectType(typ).Num("ref"); ref != i+1 {
					t.Fatalf("response %d has ref %d", i+1, ref)
				}
			}
		})
	}
	f("confirmed in reverse", 1, "ok", func(_ *sessiontest.Rig, first, second func(error)) {
		second(nil)
		first(nil)
	})
	f("upgrade", 1, "error", func(r *sessiontest.Rig, _, _ func(error)) { r.Do(r.In.Quiesce) })
	f("too many responses", 126, "error", func(*sessiontest.Rig, func(error), func(error)) {})
	holdMax = time.Millisecond
	f("silent store", 1, "error", func(*sessiontest.Rig, func(error), func(error)) {})
}

// unreadInbox knows the follows, but answers no read.
type unreadInbox struct{ sessiontest.LateStore }

func (*unreadInbox) Read(store.Ask) bool { return true }

func TestAckOfAnEarlierConnectionIsNotConfirmedBeforeTheStoreIsRead(t *testing.T) {
	in := &unreadInbox{sessiontest.LateStore{Open: true, Acks: map[string]uint64{}}}
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Store.Inbox = in })
	c := r.WS("user=u&resume=1")
	c.Say(fmt.Sprintf(`{"type":"ack","pos":%q}`, sessiontest.PositionOf("u", 100)))
	c.Say(fmt.Sprintf(`{"type":"ack","pos":%q,"ref":2}`, sessiontest.PositionOf("u", 100)))
	if response := c.ExpectType("error"); response.Str("code") != "busy" || response.Num("ref") != 2 {
		t.Errorf("got %v, want busy for the ack with a ref", response)
	}
}
