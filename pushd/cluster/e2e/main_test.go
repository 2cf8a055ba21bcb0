//go:build e2e

// Package e2e proves a fleet of nodes as built programs on hosts of their own. It
// knows every message that was published and all that clients have seen, and judges
// whether one was lost, doubled or late without a word while nodes are killed,
// stopped, cut off, without room on their disks and upgraded.
//
// TestFleet runs three real nodes with the default timeouts between nodes and keepers. Its faults overlap, include
// dead keepers, and end shortly before or after each timeout. During each fault, it changes bans, removals, last
// values, member lists and acknowledgements through every node. The nodes must agree on them afterwards.
//
// Each test of a fleet runs in its own process and network namespace, several at a time, with priority over the
// machine's other work.
package e2e

import (
	"os"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

func TestMain(m *testing.M) { os.Exit(testlan.Main(m)) }
