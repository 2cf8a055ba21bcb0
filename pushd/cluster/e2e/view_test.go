//go:build e2e

package e2e

import (
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

func TestBanNamesADroppedNode(t *testing.T) {
	f := startFleetOn(t, 2, func(*node) {})
	f.balanced()
	entry, lost := f.nodes[0], f.nodes[1]
	f.lan.Unplug(lost.id)
	testlan.Eventually(t, "the node is dropped", func() bool {
		s := entry.stats()
		return s != nil && len(s.Links) == 0
	})
	names := func(want ...string) func() bool {
		return func() bool {
			ban, banErr := entry.api.BarUser(t.Context(), "ann", time.Minute)
			removal, err := entry.api.RemoveMember(t.Context(), "staff", "ann")
			return banErr == nil && err == nil && slices.Equal(ban.UnansweredNodes, want) && slices.Equal(removal.UnansweredNodes, want)
		}
	}
	testlan.Eventually(t, "the responses name the node", names(lost.id))
	entry.upgrade()
	testlan.Eventually(t, "the successor names the node", names(lost.id))
	lost.proc.Kill()
	f.lan.Plug(lost.id)
	testlan.Eventually(t, "a refused connection shows that the node is dead", names())
}
