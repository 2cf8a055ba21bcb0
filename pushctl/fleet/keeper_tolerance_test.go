package fleet

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func TestToleranceWarning(t *testing.T) {
	// The first member is removed. + is a running voter, - a stopped one, and n has no vote.
	f := func(states, want string) {
		t.Helper()
		var members []keeperapi.Member
		for i, s := range states {
			members = append(members, keeperapi.Member{ID: fmt.Sprint(i), Voter: s != 'n', Known: true, OK: s != '-'})
		}
		if got := toleranceWarning(members, "0"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", states, got, want)
		}
	}
	f("+++", "from 3 to 2, and will no longer survive")
	f("-++", "from 3 to 2, and will no longer survive")
	f("++-", "only 1 running")
	f("+++++", "only 1 instead of 2")
	f("++++", "")
	f("-+++", "")
	f("n+++", "")
}
