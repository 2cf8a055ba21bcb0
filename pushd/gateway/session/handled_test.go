package session_test

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/lockout"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/store"
)

func TestReceiptsGiveTheTimeFromPublishToHandled(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t)
	client := r.WS("user=u&reports=1&waited=0")
	for range 2 {
		r.Send("u", "1", slab.Meta{Transit: slab.AgeOf(500 * time.Millisecond)})
		client.ExpectData("1")
	}
	client.Ask(`{"type":"ping","handled":[2,3000,2000]}`, "pong", "")
	totals, c := measured(r, 1)
	if want := c.Service.Age.S10 + 1.5; totals.Receipted != 2 || c.Service.Age.S10 < 0.4 || math.Abs(c.HandledSeconds-want) > 0.1 ||
		math.Abs(totals.HandledSeconds-2*want) > 0.2 || hasHarm(c, pushdapi.RequestUnhandled, "timeout") {
		t.Errorf("got %+v, %+v and %+v", totals, c.Service, c.Harms)
	}
	client.Ask(`{"type":"ping","handled":[0,0,8000]}`, "pong", "")
	if totals, c := measured(r, 1); totals.Receipted != 3 || c.Service.Handled.S1 < 8 || !hasHarm(c, pushdapi.RequestUnhandled, "timeout") {
		t.Errorf("with a hanging handler: got %+v, %+v and %+v", totals, c.Service, c.Harms)
	}
	client.Ask(`{"type":"ping","handled":[4000000000,-5,0]}`, "pong", "")
	if totals, _ := measured(r, 1); totals.Receipted != 5 {
		t.Errorf("a client outweighs its own messages: %+v", totals)
	}
	for _, bad := range []string{`1`, `[]`, `[1,2]`, `[1,2,3,4]`, `[1,2,0.5]`, `"[1,2,3]"`, `[[1,2,3]]`} {
		client.Ask(`{"type":"ping","handled":`+bad+`}`, "error", "bad_field")
	}
	var state handover.Conn
	r.Do(func() { r.Conns.HandOver(1, &state) })
	if state.Flags&handover.FlagReceipts == 0 {
		t.Error("an upgrade would forget that the client sends receipts")
	}
}

func TestOldMessageCountsOnlyWhileItsClientWasTrying(t *testing.T) {
	t.Parallel()
	f := func(waitedMS int, stored bool, want time.Duration) {
		t.Helper()
		const age = 20 * time.Second
		r := sessiontest.New(t)
		client := r.WS(fmt.Sprint("user=u&reports=1&waited=", waitedMS))
		if stored {
			m := store.Message{Data: []byte(`"user":"u","data":1}`), Time: time.Now().Add(-age).UnixMilli()}
			msg, _ := r.Node.Messages.NewStored(m.AppendTail(nil), 0, 0, slab.Origin{})
			defer r.Node.Messages.Release(msg)
			r.Do(func() {
				if got := r.Conns.StoredBefore(1, r.Conns.Conn(1), msg); (got - want).Abs() > 10*time.Second {
					t.Errorf("a stored message is %v older than the connection, want %v", got, want)
				}
			})
			return
		}
		var got time.Duration
		r.Do(func() { got = r.Conns.Delivered(1, r.Conns.Conn(1), 0, age, 0) })
		if _, c := measured(r, 1); got != want || hasHarm(c, pushdapi.RequestReconnect, pushdapi.ReconnectWaited) != (want > pushdapi.Overdue) {
			t.Errorf("after trying for %d ms: got %v and %+v, want %v", waitedMS, got, c.Harms, want)
		}
		client.Conn.Close()
	}
	f(0, false, 0) // the user was asleep
	f(2000, false, 2*time.Second)
	f(8000, false, 8*time.Second)
	f(60_000, false, 20*time.Second)
	f(0, true, 0)
	f(60_000, true, 20*time.Second)
}

func TestOnlyASignOfTheClientConfirmsItsLogin(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t)
	confirmed := func() bool {
		return slices.ContainsFunc(r.Node.Meters.Outcomes.Attempts(0)[""].All, func(a lockout.Attempt) bool { return a.Confirmed })
	}
	client := r.WS("user=u&reports=1&waited=6000")
	if confirmed() {
		t.Error("the login confirms itself")
	}
	client.Ask(`{"type":"ping"}`, "pong", "")
	if !confirmed() {
		t.Error("the command confirms nothing")
	}
}
