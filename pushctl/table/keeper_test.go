package table

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func TestKeeperAdviceFitsHowTheFleetWasSetUp(t *testing.T) {
	f := func(hosts int, leader, want string) {
		t.Helper()
		up, down := keeperapi.Member{Voter: true, Known: true, OK: true}, keeperapi.Member{Voter: true, Known: true}
		s := &keeperapi.Status{Hosts: hosts, LeaderID: leader, Members: []keeperapi.Member{up, up, down}}
		if got := strings.Join(keeperAdvice(s), " "); !strings.Contains(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
	f(3, "a", "pushctl nodes remove NAME and pushctl join")
	f(3, "", "pushctl recover --help")
	f(0, "a", "pushctl keeper remove ID and pushctl keeper join")
	f(0, "", "pushctl keeper recover")
}
