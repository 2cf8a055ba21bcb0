package session_test

import (
	"fmt"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// measured returns the totals of all applications, and the description of the connection in a slot.
func measured(r *sessiontest.Rig, slot uint32) (totals pushdapi.ServiceTotals, c pushdapi.Conn) {
	r.Do(func() {
		for _, t := range r.Conns.Ledger.Totals() {
			totals.Add(&t)
		}
		c, _ = r.Table.Describe(r.Conns.Handle(slot))
	})
	return totals, c
}

func hasHarm(c pushdapi.Conn, kind, reason string) bool {
	return slices.ContainsFunc(c.Harms, func(h pushdapi.Harm) bool { return h.Kind == kind && h.Reason == reason })
}

func TestRefusedGroupCountsItsMessagesAsLostUntilTheClientGivesUp(t *testing.T) {
	t.Parallel()
	r := sessiontest.TokenRig(t)
	client := r.WS("subscribe=room&token=" + url.QueryEscape("maria binds="))
	client.ExpectType("error")
	for range 3 {
		r.Node.Router.Wanted.Published([]byte("room"))
	}
	testwait.For(time.Minute).Until(t, "three lost messages", func() bool {
		totals, _ := measured(r, 1)
		return totals.Owed == 3 && totals.LostBy[pushdapi.LostUnsubscribed] == 3
	})
	if _, c := measured(r, 1); len(c.Harms) != 1 || c.Harms[0].Group != "room" || c.Harms[0].Reason != "forbidden" || c.Service.Lost.S100 == 0 {
		t.Errorf("got %+v and %+v", c.Harms, c.Service)
	}
	var state handover.Conn
	r.Do(func() { r.Conns.HandOver(1, &state) })
	if handed := state.Refusals; len(handed) != 1 || handed[0].Group != "room" {
		t.Errorf("an upgrade would carry over %+v", handed)
	}
	client.Ask(`{"type":"unbind","group":"room"}`, "error", "group")
	if _, c := measured(r, 1); c.Harms != nil {
		t.Errorf("after the client has given up: %+v", c.Harms)
	}
}

func TestEveryOwedMessageIsDeliveredLostOrWaiting(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t, "queue.messages_max", "8")
	_, sent := r.Stuck("u")
	answerLate(r, 1)
	for range 50 {
		r.Send("u", `"x"`, slab.Meta{})
	}
	testwait.For(time.Minute).Until(t, "all messages counted", func() bool {
		totals, c := measured(r, 1)
		return totals.Owed == uint64(sent+50) && totals.Owed == totals.Delivered+totals.Lost()+uint64(c.Queued)
	})
	if totals, c := measured(r, 1); totals.LostBy["overflow"] < 42 || !hasHarm(c, pushdapi.RequestDeliver, "overflow") {
		t.Errorf("got %+v and %+v", totals, c.Harms)
	}
}

func TestGapCountsTheMessagesThatTheBufferHasLost(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t, "replay.messages_max", "2")
	first := r.WS("user=u&resume=1")
	r.Send("u", "0", slab.Meta{})
	pos := first.ExpectData("0").Str("pos")
	first.Conn.Close()
	testwait.For(time.Minute).Until(t, "closed", func() bool { return len(r.Node.Router.Sessions("u")) == 0 })
	for i := range 7 {
		r.Send("u", fmt.Sprint(i+1), slab.Meta{})
	}
	second := r.WS("user=u&resume=1&last=" + pos)
	second.ExpectType("gap")
	second.ExpectData("6")
	second.ExpectData("7")
	if totals, c := measured(r, 1); totals.Owed != 8 || totals.Delivered != 3 || totals.LostBy[pushdapi.LostInGap] != 5 || !hasHarm(c, pushdapi.RequestResume, "replay") {
		t.Errorf("got %+v and %+v", totals, c.Harms)
	}
}

func TestDroppedMessageIsNotLostAgainInTheGap(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t, "queue.messages_max", "8", "replay.messages_max", "8")
	r.SmallSendBuffers()
	first := r.RawBuffer(4096).Upgrade("user=u&resume=1")
	r.Eventually("logged in", func() bool { return len(r.Node.Router.Sessions("u")) == 1 })
	answerLate(r, 1)
	var sent uint64
	var before pushdapi.ServiceTotals
	for ; before.Lost() < 50; before, _ = measured(r, 1) {
		r.Send("u", `"`+sessiontest.Pad(4000)+`"`, slab.Meta{})
		sent++
	}
	testwait.For(time.Minute).Until(t, "all messages counted", func() bool {
		before, _ = measured(r, 1)
		return before.Owed == sent
	})
	first.Reset()
	r.Eventually("closed", func() bool { return len(r.Node.Router.Sessions("u")) == 0 })
	second := r.WS(fmt.Sprintf("user=u&resume=1&last=%s-%d", r.Node.Epoch, before.Delivered))
	second.ExpectType("gap")
	for range 8 {
		second.Read()
	}
	if totals, _ := measured(r, 1); totals.Owed != sent || totals.Delivered != before.Delivered+8 || totals.Lost() != sent-totals.Delivered {
		t.Errorf("of %d messages: %+v, and %+v before the resume", sent, totals, before)
	}
}

func TestMessageThatWasLateBeforeTheNodeShowsInWait(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t)
	client := r.WS("user=u")
	r.Send("u", "1", slab.Meta{Transit: slab.AgeOf(16 * time.Second)})
	client.ExpectData("1")
	totals, c := measured(r, 1)
	if wait := c.WaitBy["100s"].Seconds; totals.Delivered != 1 || totals.Timely != 0 || wait < 15 || c.Queued != 0 || c.Harms == nil {
		t.Errorf("got %+v, the wait %v s and %+v", totals, wait, c.Harms)
	}
}

func TestMessageThatWaitsForTheBroadcastBudgetIsOwedOnce(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t, "broadcast.rate_max", "1", "broadcast.slice", "16")
	const members = 64
	for i := range members {
		r.WS(fmt.Sprintf("user=u%d&subscribe=g", i))
	}
	r.SendGroup("g", "1", 0)
	testwait.For(time.Minute).Until(t, "the waiting members counted", func() bool {
		totals, _ := measured(r, 1)
		var held int
		for slot := range uint32(members) {
			if _, c := measured(r, slot+1); hasHarm(c, pushdapi.RequestDelay, pushdapi.DelayPaced) && c.Wait.Seconds >= 1 {
				held++
			}
		}
		return totals.Owed == members && totals.Delivered < members && held >= members-int(totals.Delivered)
	})
	r.SetKnob("broadcast.rate_max", "0")
	testwait.For(time.Minute).Until(t, "all delivered", func() bool {
		totals, _ := measured(r, 1)
		return totals.Delivered == members
	})
	if totals, _ := measured(r, 1); totals.Owed != members || totals.Timely > 16 {
		t.Errorf("got %+v", totals)
	}
}
