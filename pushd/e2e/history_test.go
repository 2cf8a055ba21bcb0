//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestMessageHistorySurvivesAnUpgrade(t *testing.T) {
	t.Parallel()
	p := startPushd(t)
	dial(t, p, "user=ann").opened()
	if _, err := p.API.Send(t.Context(), pushdapi.Send{Users: []string{"ann", "bob"}, ID: "order-9", Data: []byte(`"paid"`)}); err != nil {
		t.Fatal(err)
	}
	var out string
	complete := func() bool {
		out, _ = pushctl(t, "--node", p.admin, "--timeout", patience.String(), "message", "order-9")
		return strings.Contains(out, "To ann: written to the socket") && strings.Contains(out, "To bob: not delivered")
	}
	eventually(t, "the history has the message", complete, func() string { return out })
	if _, err := p.upgrade(); err != nil {
		t.Fatalf("%v\n%s", err, p.text())
	}
	eventually(t, "the new process has the history", complete, func() string { return out })
	wantText(t, "user --since", ctl(t, p, "user", "bob", "--since", "1h"), "order-9", "NOT DELIVERED", "History goes back to")
}
