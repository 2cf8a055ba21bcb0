//go:build e2e

package e2e

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestGuestStaysAGuestAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	p := startPushd(t, "--knob", "groups.public=news")
	guest := dialWS(t, p, "guest=1&subscribe=news")
	p.upgradeAndWait()
	_, err := p.API.Broadcast(t.Context(), pushdapi.Send{Data: json.RawMessage(`"private"`)})
	if err != nil {
		t.Fatal(err)
	}
	_, err = p.API.Send(t.Context(), pushdapi.Send{Group: "news", Data: json.RawMessage(`"headline"`)})
	if err != nil {
		t.Fatal(err)
	}
	if frame := guest.next(`"data"`); !strings.Contains(frame, "headline") {
		t.Errorf("the guest got %s", frame)
	}
}
