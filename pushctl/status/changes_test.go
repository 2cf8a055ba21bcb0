package status

import (
	"fmt"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
)

func TestGuiltyChangeComesFirst(t *testing.T) {
	began := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	event := func(secondsBefore int, kind, source, text string) timeline.Entry {
		return timeline.Entry{Event: timeline.Event{At: began.Add(-time.Duration(secondsBefore) * time.Second), Kind: kind, Text: text}, Sources: []string{source}}
	}
	f := func(s suspicion, guilty timeline.Entry, others ...timeline.Entry) {
		t.Helper()
		for i := range 11 {
			others = append(others, event(i, timeline.KindNode, "gw-3", fmt.Sprint("started ", i)), event(i, timeline.KindKeeper, "k1", "k2 now leads the keepers"))
		}
		s.since = began
		if got := suspects(append(others, guilty), s); len(got) == 0 || len(got) > changesMax || got[0].Event != guilty.Event {
			t.Errorf("got %+v, want %q first", got, guilty.Text)
		}
	}
	routine := event(5, timeline.KindKnob, sharedSource, "set log.level = debug")
	f(suspicion{}, event(40, timeline.KindKnob, sharedSource, "set queue.messages_max = 1"), event(-60, timeline.KindKnob, sharedSource, "set log.level = debug"))
	f(suspicion{text: "check the queue.* knobs"}, event(90, timeline.KindKnob, sharedSource, "set queue.messages_max = 1"), routine)
	f(suspicion{nodes: []string{"gw-2"}}, event(10, timeline.KindUpgrade, "gw-2", "upgraded to 0.5.0"), event(5, timeline.KindUpgrade, "gw-1", "upgraded to 0.5.0"))
	f(suspicion{text: "messages of the token billing are refused"}, event(20, timeline.KindToken, sharedSource, "remove token billing"), routine)
}

func TestNoChangeIsNamedIfNoneFits(t *testing.T) {
	began := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	f := func(s suspicion, before time.Duration, text string) {
		t.Helper()
		s.since = began
		e := timeline.Entry{Event: timeline.Event{At: began.Add(-before), Kind: timeline.KindKnob, Text: text}, Sources: []string{sharedSource}}
		if got := suspects([]timeline.Entry{e}, s); len(got) > 0 {
			t.Errorf("%q is named for %q", text, s.text)
		}
	}
	f(suspicion{text: "messages wait"}, 5*time.Second, "set log.level = debug")
	f(suspicion{text: "messages wait"}, 8*time.Minute, "set queue.messages_max = 1")
	f(suspicion{text: "the tokens are signed with a key that the nodes lack", explained: true}, time.Second, "set queue.messages_max = 512")
}
