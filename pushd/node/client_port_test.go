//go:build integration

package node_test

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testmachine"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// A node joins its fleet before it listens for clients, so another listener can take the client port meanwhile.
func TestStartFailsWithoutAClientListener(t *testing.T) {
	t.Parallel()
	keepers, address := testkeeper.Start(t, 1, nil), testmachine.Address(t)
	err := testnode.Try(t, func(c *testnode.Config) {
		c.Keeper.Addresses = keepers.Addresses()
		c.Listen = []string{address}
		c.Private = address
	})
	if !errors.Is(err, syscall.EADDRINUSE) || !strings.Contains(err.Error(), "cannot listen for clients") {
		t.Errorf("got %v, want an address in use", err)
	}
}
