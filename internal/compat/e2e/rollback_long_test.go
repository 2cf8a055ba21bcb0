//go:build e2e && long

package e2e

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

func TestRollbackOfAFleetKeepsQuietUsers(t *testing.T) {
	t.Run("to 0.7.0", func(t *testing.T) { rollBack(t, 3, testrelease.V070, "0.7.0") })
	t.Run("to 0.6.0", func(t *testing.T) { rollBack(t, 3, testrelease.V060, "0.6.0") })
}
