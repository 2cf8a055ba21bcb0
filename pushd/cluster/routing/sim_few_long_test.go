//go:build long && fewpartitions

package routing

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
)

func TestManySeeds(t *testing.T) {
	RunSeeds(t, "^TestSimulatedSeeds|^TestSimulatedClients$|^TestShortageOfCPU", testsize.Seeds(t))
}
