//go:build e2e && long

package e2e

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

func TestUpgradeKeepsWithOlderReleases(t *testing.T) {
	b := newBuilds(t)
	upgradeAndRollBack(t, b, testrelease.FirstHandover)
	upgradeAndRollBack(t, b, testrelease.Older()[1:]...) // 0.1.0 cannot upgrade in place
}
