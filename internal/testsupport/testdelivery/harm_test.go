package testdelivery

import (
	"strings"
	"testing"
)

func TestHarm(t *testing.T) {
	h := History{Clients: []Client{{Names: []Name{User(1)}, Connections: []Connection{
		{From: 5, To: 25, Frames: []Frame{{At: 13, Message: 1}}},
		{From: 35, To: Never, Resumed: true, Frames: []Frame{{At: 35, Gap: true}, {At: 36, Message: 3}, {At: 37, Message: 1}}},
	}}}}
	for _, r := range []Request{{Sent: 1}, {Sent: 10}, {Sent: 20}, {Sent: 30}, {Sent: 40, Outcome: Success}, {Sent: 50}} {
		h.Messages = append(h.Messages, Message{Request: r, To: []Name{User(1)}})
	}
	if got, want := h.Harm(), (Harm{Owed: 5, Lost: 3, Silent: 1, Gaps: 1, Duplicates: 1, DelayMax: 3}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestWorseThan(t *testing.T) {
	f := func(h, baseline Harm, want string) {
		t.Helper()
		if got := strings.Join(h.WorseThan(baseline, 0.5, 1), "; "); got != want {
			t.Errorf("%+v against %+v: %q, want %q", h, baseline, got, want)
		}
	}
	f(Harm{Lost: 16, Gaps: 1}, Harm{Lost: 10}, "")
	f(Harm{Lost: 17, Duplicates: 2}, Harm{Lost: 10}, "17 lost messages, against 10; 2 duplicates, against 0")
	f(Harm{Lost: 1, Silent: 1}, Harm{Lost: 1, Silent: 1}, "1 messages were lost without a gap")
}
