//go:build integration && fewpartitions

package routing_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
)

// With few partitions, the simulator is fast enough for many more seeds. These take two minutes on two cores.
func TestSimulationsWithFewPartitions(t *testing.T) {
	routing.RunSeeds(t, "^TestSimulated(Seeds.*|Clients|ClientsWithAllPositions|SettledClients|CrashCosts.*|StopsCost.*)$|^TestShortageOfCPU", 1000)
}

func TestSimulatedScriptsWithFewPartitions(t *testing.T) {
	t.Run("nodes", routing.TestSimulatedScripts)
	t.Run("clients", TestSimulatedClientScripts)
}
