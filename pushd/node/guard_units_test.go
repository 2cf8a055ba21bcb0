//go:build integration

package node_test

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestProposedGuardIsCheckedAndStoredPortably(t *testing.T) {
	keepers := testkeeper.Start(t, 1, nil)
	n := testnode.Start(t, func(c *testnode.Config) { c.Keeper.Addresses = keepers.Addresses() })
	client := keepers.Client()
	connected(t, n, client)
	txn := fleet(knobName, "77")
	txn.Guard = "drops.10s < 5%"
	for _, emergency := range []bool{false, true} {
		txn.NowAll = emergency
		_, err := client.Txn(t.Context(), keeperapi.TxnRequest{Txn: txn, Ask: keeperapi.Ask{Why: "test"}})
		if err == nil || !strings.Contains(err.Error(), "is a percentage, not a rate") {
			t.Fatalf("emergency = %v: got %v, want a refusal of the unit", emergency, err)
		}
	}
	txn.Guard = "drops.10s < 1,000/s"
	set(t, client, txn)
	info, err := client.Knob(t.Context(), knobName, keeperapi.Read{})
	if err != nil || len(info.Values) != 1 || info.Values[0].Guard != "drops.10s < 1000/s" {
		t.Errorf("got %+v, %v; want a guard without the thousands separator", info, err)
	}
	txn.Guard = "handled.10s < 500ms"
	set(t, client, txn)
	txn.Guard = "conns > 1000"
	if _, err := client.Txn(t.Context(), keeperapi.TxnRequest{Txn: txn, Ask: keeperapi.Ask{Why: "test"}}); err != nil {
		t.Errorf("a guard that fails already stopped an emergency change: %v", err)
	}
}
