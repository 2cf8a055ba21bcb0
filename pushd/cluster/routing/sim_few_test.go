//go:build integration && fewpartitions

package routing_test

import (
	"flag"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
)

// With few partitions, the simulator is fast enough for many more seeds.
func TestSimulatedClientsWithFewPartitions(t *testing.T) {
	if err := flag.Set("sim.clientseeds", "300"); err != nil {
		t.Fatal(err)
	}
	TestSimulatedClients(t)
}

func TestSimulatedScriptsWithFewPartitions(t *testing.T) {
	t.Run("nodes", routing.TestSimulatedScripts)
	t.Run("clients", TestSimulatedClientScripts)
}
