//go:build integration

package node_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestKeepersRememberWhoStopped(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	client := keepers.Client()
	defer client.Close()
	n := testnode.Start(t, func(c *testnode.Config) { c.NodeName, c.Keeper.Addresses = "a", keepers.Addresses() })
	waitFor(t, "the keepers know it", func() bool {
		all, err := client.Nodes(t.Context(), keeperapi.Read{})
		return err == nil && len(all) == 1
	})
	n.Stop()
	waitFor(t, "it is known as stopped", func() bool {
		gone, err := client.Stopped(t.Context(), keeperapi.Read{})
		return err == nil && len(gone) == 1 && gone[0].ID == "a"
	})
}
