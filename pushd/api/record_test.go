package api

import (
	"context"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/broker/brokertest"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// answeringFleet reports one result for all messages, at once unless it is late.
type answeringFleet struct {
	brokertest.Fleet
	relay  *broker.Relay
	result message.Outcome
	late   bool
	answer func()
}

func (f *answeringFleet) Publish(from routing.Publisher, m []routing.Message) int {
	results := make([]message.Outcome, f.Fleet.Publish(from, m))
	for i := range results {
		results[i] = f.result
	}
	if f.answer = func() { f.relay.Finished(from.Receipt, nil, results, &routing.Counts{}) }; !f.late {
		f.answer()
	}
	return len(results)
}

func (r *rig) wantHistory(t *testing.T, id, want string) {
	t.Helper()
	w := httptest.NewRecorder()
	if r.mux.ServeHTTP(w, httptest.NewRequest("GET", "/v1/messages/"+id, nil)); w.Code != 200 || strings.Contains(w.Body.String(), "secret") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	found, err := r.History.Find(context.Background(), pushdapi.HistoryQuery{ID: id, N: 10})
	var got []string
	for _, e := range found.Events {
		if e.Event != pushdapi.EventPublished && e.Event != pushdapi.EventForwarded {
			got = append(got, strings.TrimSpace(fmt.Sprint(e.User+e.Group, " ", e.Event, " ", e.Reason)))
		}
	}
	if text := strings.Join(got, ", "); err != nil || text != want {
		t.Errorf("message %s: %s, %v; want %s", id, text, err, want)
	}
}

func TestHistoryHasTheOutcomesFromOtherNodes(t *testing.T) {
	r := newRig(t)
	f := func(id, target string, fleet answeringFleet, want string) {
		t.Helper()
		fleet.relay, r.Fleet = r.NewRelay(), &fleet
		r.api.takeSend(t.Context(), httptest.NewRecorder(), fmt.Appendf(nil, `{%s,"id":%q,"data":"secret"}`, target, id), false, false, time.Millisecond)
		if fleet.late {
			fleet.answer()
		}
		r.wantHistory(t, id, want)
	}
	const one, two = `"user":"u"`, `"users":["u","v"]`
	open := brokertest.Fleet{Room: 2}
	f("cut", one, answeringFleet{Fleet: open, result: message.Unreachable}, "u dropped unreachable")
	if by := r.Refused("u"); by["unreachable"] != 1 {
		t.Errorf("dropped_by %v", by)
	}
	f("both", two, answeringFleet{Fleet: open, result: message.Unreachable}, "u dropped unreachable, v dropped unreachable")
	f("late", one, answeringFleet{Fleet: open, result: message.Unreachable, late: true}, "u pending, u dropped unreachable")
	f("several", two, answeringFleet{Fleet: open, result: message.Unreachable, late: true}, "u pending, v pending, u maybe_dropped unreachable, v maybe_dropped unreachable")
	f("absent", one, answeringFleet{Fleet: open}, "u absent")
	f("again", one, answeringFleet{Fleet: open, result: message.Duplicate}, "u dropped duplicate")
	f("fine", one, answeringFleet{Fleet: open, result: message.Routed}, "")
	if _, err := r.Registry.Set("publish.inbox_wait", "0s", "test", ""); err != nil {
		t.Fatal(err)
	}
	f("full", `"group":"gr\u00fcn"`, answeringFleet{}, "grün dropped link_full")
}

func TestHistoryHasTheDropsBeforeALoop(t *testing.T) {
	r := newRig(t, "publish.inbox_wait", "0s")
	f := func(id, want string) {
		t.Helper()
		r.api.takeSend(t.Context(), httptest.NewRecorder(), fmt.Appendf(nil, `{"user":"bob","id":%q,"data":"secret"}`, id), false, false, 0)
		r.wantHistory(t, id, want)
	}
	f("a", "bob queued")
	f("a", "bob queued, bob dropped duplicate")
	r.FakeLoops.SetRoom(0)
	f("b", "bob queued, bob dropped inbox_full")
	r.Memory = 0
	f("c", "bob dropped memory")
}
