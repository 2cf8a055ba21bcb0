package table

import (
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestGroupMessageProvesNothingForOneUser(t *testing.T) {
	trail := &Trail{Events: []pushdapi.HistoryEvent{
		{Event: pushdapi.EventQueued, Group: "news", Count: 3},
		{Event: pushdapi.EventDropped, Group: "news", User: "ann"},
	}}
	for user, unknown := range map[string]bool{"zoe": true, "ann": false, "": false} {
		text := strings.Join(Message(Conclude("n-1", user, trail), time.Now(), false, Style{}), "\n")
		if strings.Contains(text, "To "+user+": unknown") != unknown {
			t.Errorf("user %q:\n%s", user, text)
		}
	}
}
