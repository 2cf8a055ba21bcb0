package trust

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/keeper/roles"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// The fleet has the members m, a and b, and the spare s.
func TestCancelledRemovalKeepsThreeKeepers(t *testing.T) {
	f := func(steps, wantLeaving string) {
		t.Helper()
		l := newLeader(t)
		for i, name := range []string{"a", "b", "s"} {
			invitation := keeperapi.HashToken("for " + name)
			l.commit(state.OpInvite, keeperapi.Invitation{Hash: invitation, Expires: keeperapi.TimeOf(l.now.Add(time.Hour))})
			l.commit(state.OpEnroll, state.Enrollment{Applicant: l.applicant(name, name, fmt.Sprint("10.0.1.", i+1)), Invitation: invitation})
		}
		for step := range strings.SplitSeq(steps, ", ") {
			switch verb, name, _ := strings.Cut(step, " "); verb {
			case "remove":
				l.gives("", l.service.Leave(t.Context(), Caller{}, name, true, ""))
			case "promote":
				l.gives("", l.service.take(t.Context(), roles.Step{Promote: name}))
			case "keep":
				l.gives("", l.service.Stay(t.Context(), Caller{}, name))
			case "cannot-keep":
				l.gives("enough keepers", l.service.Stay(t.Context(), Caller{}, name))
			}
		}
		if got := l.state.Trust(); strings.Join(got.Leaving(), " ") != wantLeaving || len(stayingKeepers(got)) != 3 {
			t.Errorf("%v are leaving, and the keepers %v stay", got.Leaving(), stayingKeepers(got))
		}
	}
	f("remove a, keep a", "")
	f("remove s, keep s", "")
	f("remove a, promote s, keep a", "s")
	f("remove a, promote s, keep a, cannot-keep s", "s")
	f("remove a, remove b, promote s, keep a", "b")
	f("remove a, remove b, promote s, keep a, keep b", "s")
}
