//go:build long

package routing

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
)

func TestFleetOfAThousandNodes(t *testing.T) {
	testsize.Set(t, simNodes, 1000)
	TestLargeFleet(t)
}
