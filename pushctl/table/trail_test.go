package table

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestOutcomeOfAMessage(t *testing.T) {
	type event = pushdapi.HistoryEvent
	f := func(want string, events ...event) {
		t.Helper()
		trail := &Trail{Events: events}
		var got []string
		for _, o := range Conclude("m", "", trail).Outcomes {
			got = append(got, o.sentence(trail))
		}
		if text := strings.Join(got, " "); !strings.HasPrefix(text, want) {
			t.Errorf("%s\nwant %s", text, want)
		}
	}
	step := func(name, reason string, seq uint64) event {
		return event{User: "u", Event: name, Reason: reason, Seq: seq}
	}
	published := step("published", "", 0)
	f("To u: no delivery is on record; probably no receiver", published, step("forwarded", "", 0))
	f("To u: dropped (overflow).", published, step("queued", "", 0), step("dropped", "overflow", 0))
	f("To u: written to the socket; only stored", published, step("dropped", "closed", 0), step("written", "", 0))
	f("To u: written", published, step("written", "", 0), step("maybe_dropped", "unreachable", 0))
	f("To u: probably dropped (unreachable)", published, step("maybe_dropped", "unreachable", 0))
	f("To u: probably dropped (unreachable); a node did not respond", published, step("dropped", "unreachable", 0))
	f("To u: buffered", published, step("kept", "", 0), step("dropped", "unreachable", 0))
	f("To u: stored; no write", published, step("stored", "", 7), step("dropped", "closed", 7))
	f("To u: dropped (ttl).", published, step("stored", "", 7), step("dropped", "ttl", 7))
	f("To u: parked", published, step("written", "", 7), step("parked", "", 7))
	f("To u: not delivered, because no receiver was connected. To v: queued, and not", step("absent", "", 0), event{User: "v", Event: "queued"})
	f("To group g: queued for 30 connections; 6 connections dropped it.", event{Group: "g", Event: "queued", Count: 10}, event{Group: "g", Event: "queued", Count: 20},
		event{Group: "g", User: "u", Conn: "0.1.1", Event: "dropped"}, event{Group: "g", Event: "dropped", Count: 5})
	f("To everybody: queued for 2 connections; 1 connection dropped it.", event{Event: "queued", Count: 2}, event{User: "u", Conn: "0.1.1", Event: "dropped"})
}

func TestParkedMessageAwaitsNoAcknowledgement(t *testing.T) {
	trail := Trail{Events: []pushdapi.HistoryEvent{{User: "u", Event: "written", Seq: 7}, {User: "v", Event: "written", Seq: 8}, {User: "v", Event: "written", Seq: 8},
		{User: "w", Event: "written"}, {User: "u", Event: "parked", Seq: 7}}}
	if got := trail.AwaitingAck(); len(got) != 1 || got[0].User != "v" {
		t.Errorf("%+v", got)
	}
}

// stepAt is an event for the user u, some seconds after noon.
func stepAt(second int, node, event, reason string, seq uint64) pushdapi.HistoryEvent {
	return pushdapi.HistoryEvent{At: time.Date(2026, 1, 5, 12, 0, second, 0, time.Local), Node: node, User: "u", Event: event, Reason: reason, Seq: seq}
}

func TestEachPublishOfAnIDIsJudgedByItself(t *testing.T) {
	f := func(want string, events ...pushdapi.HistoryEvent) {
		t.Helper()
		var got []string
		for _, o := range Conclude("m", "", &Trail{Events: events}).Outcomes {
			got = append(got, strings.TrimSpace(fmt.Sprintln(o.At.Format("4:05"), o.Outcome, o.Reason)))
		}
		if text := strings.Join(got, ", "); text != want {
			t.Errorf("got %s, want %s", text, want)
		}
	}
	at := func(second int, node, event string) pushdapi.HistoryEvent { return stepAt(second, node, event, "", 0) }
	stored := func(second int, event string, seq uint64) pushdapi.HistoryEvent {
		return stepAt(second, "a", event, "", seq)
	}
	first, second := at(0, "a", "published"), at(65, "a", "published")
	f("0:00 written, 1:05 absent", first, at(0, "b", "written"), second, at(65, "a", "absent"))
	f("0:00 absent, 1:05 written", first, at(0, "a", "absent"), at(64, "b", "written"), second) // the clock of b is behind
	f("1:05 written", at(0, "b", "written"), second)                                            // far behind
	f("0:00 written, 1:05 absent", at(0, "a", "written"), second, at(65, "a", "absent"))        // the first publish was evicted
	f("0:00 written, 0:01 dropped duplicate", first, at(1, "a", "published"), at(1, "a", "forwarded"), stepAt(1, "a", "dropped", "duplicate", 0), at(2, "b", "written"))
	f("0:00 acked, 1:05 stored", first, stored(0, "stored", 7), second, stored(65, "stored", 9), stored(70, "written", 7), stored(71, "acked", 7))
	f("0:00 acked, 1:05 written", first, stored(0, "stored", 7), second, stored(65, "stored", 9), stored(70, "written", 7), stored(70, "written", 9), stored(71, "acked", 7))

	r := Conclude("m", "", &Trail{Events: []pushdapi.HistoryEvent{first, at(0, "b", "written"), second, at(65, "a", "absent")}})
	if got := r.Outcomes[1].sentence(r.Trail); !strings.HasPrefix(got, "To u at 12:01:05.000: not delivered") {
		t.Error(got)
	}
}

func TestVerdictAllowsForAHistoryThatBeginsLater(t *testing.T) {
	f := func(want, late string, last pushdapi.HistoryEvent) {
		t.Helper()
		r := Conclude("m", "", &Trail{Events: []pushdapi.HistoryEvent{stepAt(0, "a", "published", "", 0), last},
			Nodes: []pushdapi.NodeHistory{{Node: "a", Since: last.At.Add(-time.Hour)}, {Node: "b", Since: last.At.Add(time.Minute)}}})
		if got := r.Outcomes[0].sentence(r.Trail); got != "To u: "+want+"." || strings.Join(r.LateNodes, "") != late {
			t.Errorf("%s with the late nodes %v\nwant %s with %q", got, r.LateNodes, want, late)
		}
	}
	const doubt = "unknown; b may have delivered it (on record: "
	f(doubt+"dropped, unreachable)", "b", stepAt(1, "a", "dropped", "unreachable", 0))
	f(doubt+"forwarded)", "b", stepAt(0, "a", "forwarded", "", 0))
	f(doubt+"stored)", "b", stepAt(1, "a", "stored", "", 7))
	f("written to the socket; no acknowledgement is on record, but b may have received one", "b", stepAt(1, "a", "written", "", 7))
	f("written to the socket; only stored messages are acknowledged", "", stepAt(1, "a", "written", "", 0))
}
