//go:build e2e && long

package e2e

import (
	"cmp"
	"os"
	"testing"
	"time"
)

// TestFaultsOutlastTheLongTimeouts has each kind of node failure outlast the two timeouts that TestFleet reaches
// only by chance, and only in a long run.
func TestFaultsOutlastTheLongTimeouts(t *testing.T) {
	underDefaultTimeouts(t, func(c *crowd, check *publisher) {
		number := 0
		for _, timeout := range []time.Duration{isolationTimeout, resendTimeout} {
			for _, kind := range []string{"kill", "pause", "unplug"} {
				length := timeout * 12 / 10
				c.runRound(t, check, number, round{faults: []fault{{kind: kind, node: number % 3, to: length}}, changeAt: length / 2})
				number++
			}
		}
	})
}

func TestGrownFleetLosesAllHosts(t *testing.T) { growToThree(t, true) }

func TestFleetWithManyClients(t *testing.T) {
	enlarge(t)
	TestFleet(t)
}

func TestOperatorWithManyClients(t *testing.T) {
	enlarge(t)
	TestOperator(t)
}

func TestManyRestlessClients(t *testing.T) {
	enlarge(t)
	TestRestlessClients(t)
}

// enlarge gives a scenario 30,000 clients and three minutes of faults, unless the environment chooses other values.
func enlarge(t *testing.T) {
	t.Setenv("E2E_CLIENTS", cmp.Or(os.Getenv("E2E_CLIENTS"), "30000"))
	t.Setenv("E2E_NEMESIS", cmp.Or(os.Getenv("E2E_NEMESIS"), "3m"))
}
