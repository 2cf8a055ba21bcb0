//go:build integration

package node_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// A list goes through keepers like any value: nodes judge it before, and it can be taken back.
func TestListsByKeepers(t *testing.T) {
	n := testnode.Start(t, func(c *testnode.Config) { testnode.Embedded(c); c.ProxyTrusted = nil })
	n.Eventually("it follows", func(s *pushdapi.Stats) bool { return s.Follow.Connected })
	k := n.Keeper()
	deny := func(value string) (uint64, error) {
		o, err := k.Txn(t.Context(), keeperapi.TxnRequest{Txn: keeperapi.Txn{Changes: []keeperapi.Assign{{Knob: "conns.deny", Scope: keeperapi.Fleet, Value: value}}}})
		if err != nil {
			return 0, err
		}
		return o.Revision, nil
	}
	answers := func(status int, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		waitFor(t, http.StatusText(status), func() bool { return read(t, n, "user=u", 0).resp.StatusCode == status })
	}
	if _, err := deny("127.0.0.1, example.com"); err == nil || !strings.Contains(err.Error(), `"example.com", which is not an address`) {
		t.Errorf("a name: %v", err)
	}
	denied, err := deny("192.0.2.1, 127.0.0.0/8")
	answers(403, err)
	_, err = deny("none")
	answers(200, err)
	_, err = k.Rollback(t.Context(), keeperapi.RollbackRequest{Rollback: keeperapi.Rollback{To: denied}})
	answers(403, err)
}
