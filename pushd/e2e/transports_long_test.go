//go:build e2e && long

package e2e

import "testing"

// TestEveryTransportAtEveryNode disturbs each node in turn, and so also each owner and the store's leader.
func TestEveryTransportAtEveryNode(t *testing.T) {
	t.Run("haproxy", func(t *testing.T) { checkTransports(t, roundRobinHAProxy, 6, 0, 1, 2) })
	t.Run("nginx", func(t *testing.T) { checkTransports(t, roundRobinNginx, 6, 0, 1, 2) })
}
