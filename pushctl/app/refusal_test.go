package app

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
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
}
