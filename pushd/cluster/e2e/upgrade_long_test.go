//go:build e2e && long

package e2e

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

func TestUpgradeFromRelease060(t *testing.T) {
	rollFleet(t, testrelease.V060, []int{0, 1, 0, 0, 2})
}

func TestUpgradeFromRelease050(t *testing.T) {
	rollFleet(t, testrelease.V050, []int{0, 1, 0, 0, 2})
}

func TestUpgradeFromRelease040(t *testing.T) {
	rollFleet(t, testrelease.V040, []int{0, 1, 0, 0, 2})
}

func TestUpgradeFromRelease030(t *testing.T) {
	rollFleet(t, testrelease.V030, []int{0, 1, 0, 0, 2})
}
