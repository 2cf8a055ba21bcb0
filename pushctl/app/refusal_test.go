package app

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func TestOnlyRefusalsByNodesSuggestAScope(t *testing.T) {
	e := &keeperapi.Error{Code: keeperapi.CodePreflight, Message: "the shard eu has 0 running nodes"}
	if hint := refusalHint(e, keeperapi.RoleAdmin); hint != "" {
		t.Errorf("for a shard: %q", hint)
	}
	e.Refused = []keeperapi.Refusal{{Node: "gw-1"}}
	if hint := refusalHint(e, keeperapi.RoleAdmin); !strings.Contains(hint, "--on SCOPE") {
		t.Errorf("for a value: %q", hint)
	}
	for _, reason := range []string{"the lower limit would delete up to 5 messages, and inbox.trim_max allows 0", "inbox.age_max can only be set permanently and for all nodes at once"} {
		e.Refused[0].Reason = reason
		if hint := refusalHint(e, keeperapi.RoleAdmin); hint != "" {
			t.Errorf("for a limit of the store: %q", hint)
		}
	}
}

func TestPlaintextRequestToAKeeperWithTLS(t *testing.T) {
	s := httptest.NewTLSServer(http.NotFoundHandler())
	defer s.Close()
	client := keeperapi.NewClient([]string{"http://" + s.Listener.Addr().String()}, keeperapi.ClientOptions{})
	defer client.Close()
	_, err := client.Status(t.Context())
	if e, ok := errors.AsType[*keeperapi.Error](err); !ok || !strings.Contains(refusalHint(e, keeperapi.RoleRead), "https://") {
		t.Errorf("no hint for: %v", err)
	}
}
