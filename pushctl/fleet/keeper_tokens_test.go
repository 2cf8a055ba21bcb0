package fleet

import (
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func TestRemovalNotes(t *testing.T) {
	tokens := []keeperapi.Token{{Name: "maria", Role: "admin", Who: "maria"}, {Name: "ci", Role: "read", Who: "maria"}, {Name: "bob", Role: "admin"}}
	joins := []keeperapi.JoinToken{{ID: "a", Creator: &keeperapi.Creator{Token: "maria"}}, {ID: "b", Creator: &keeperapi.Creator{Token: "bob"}}, {ID: "c"}}
	f := func(name string, want ...string) {
		t.Helper()
		if got := removalNotes(name, tokens, joins); !slices.Equal(got, want) {
			t.Errorf("%s: %q", name, got)
		}
	}
	f("maria", "join token a revoked", "still valid: join token c of an unknown creator; see pushctl invite list", "still valid: token ci (read), created by maria")
	f("ci")
}
