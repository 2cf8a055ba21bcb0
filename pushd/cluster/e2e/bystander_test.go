//go:build e2e

package e2e

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// TestBystanderCostsOnlyADelay stalls and then kills a node that has neither the publisher nor the
// clients, at the default settings of the links. Every frame must be the next message, so a loss,
// a duplicate or a gap fails the test.
func TestBystanderCostsOnlyADelay(t *testing.T) {
	f := startFleet(t, 3, "--knob", "publish.wait=10ms")
	f.balanced()
	if out, err := exec.Command(testlan.Program("pushctl"), "--node", f.nodes[0].socket, "stats").CombinedOutput(); !strings.Contains(string(out), "resend") {
		t.Errorf("pushctl stats does not show the resend buffer: %v\n%s", err, out)
	}
	entry, bystander := f.nodes[0], f.nodes[2]
	var users []string
	var clients []*socket
	for i := range 30 {
		users = append(users, userName(i))
		clients = append(clients, f.open(1, claims{"sub": userName(i), "groups": []string{groupName(i)}}, ""))
	}
	sent := 0
	publishUntil := func(what string, silent bool) {
		t.Helper()
		first := sent
		testlan.Eventually(t, what, func() bool {
			if _, err := entry.api.Send(t.Context(), pushdapi.Send{Users: users, Data: fmt.Appendf(nil, "[%d]", sent)}); err != nil {
				t.Fatal(err)
			}
			sent++
			s := entry.stats()
			return s != nil && s.Partitions.Standby > 0 == silent && slices.ContainsFunc(s.Links, func(l pushdapi.Link) bool { return l.Silent }) == silent
		})
		for _, c := range clients {
			for k := first; k < sent; k++ {
				c.next(fmt.Sprintf(`"data":[%d]`, k))
			}
		}
	}
	bystander.proc.Pause()
	publishUntil("the stalled node is given up", true)
	bystander.proc.Resume()
	publishUntil("the stalled node is back", false)
	f.balanced()
	f.keepers.Stop(0)
	bystander.proc.Kill()
	publishUntil("the crashed node is given up", true)
	testlan.Eventually(t, "the resend buffer was used, and is empty", func() bool {
		s := entry.stats()
		return s != nil && s.Partitions.Resent > 0 && s.Partitions.ResendBytes == 0
	})
}
