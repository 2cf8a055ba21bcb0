package table

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

func TestOutcomeOfAMessage(t *testing.T) {
	type event = pushdapi.HistoryEvent
	f := func(want string, events ...event) {
		t.Helper()
		trail := &Trail{Events: events}
		var got []string
		for _, o := range Conclude("m", trail).Outcomes {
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
	f("To u: kept", published, step("kept", "", 0), published, step("dropped", "duplicate", 0))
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
