// Package e2e proves a fleet of nodes as built programs on hosts of their own. It
// knows every message that was published and all that clients have seen, and judges
// whether one was lost, doubled or late without a word while nodes are killed,
// stopped, cut off, without room on their disks and upgraded.
package e2e

import (
	"os"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

func TestMain(m *testing.M) { os.Exit(testlan.Main(m)) }
