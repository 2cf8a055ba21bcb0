//go:build e2e

// Package e2e proves keepers, nodes and pushctl as built programs that meet on
// hosts of their own: faults, deadlines, guards, linearizability.
package e2e

import (
	"os"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

func TestMain(m *testing.M) { os.Exit(testlan.Main(m)) }
