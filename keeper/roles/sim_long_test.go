//go:build long

package roles_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
)

func TestSimulatedHostsWithManySeeds(t *testing.T) {
	testsize.Set(t, simSeeds, testsize.Seeds(t))
	TestSimulatedHosts(t)
}
