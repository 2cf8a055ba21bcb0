//go:build long

package dispatch

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
)

func TestSimulationOfAThousandNodes(t *testing.T) {
	testsize.Set(t, simNodes, 1000)
	TestSimulation(t)
}
