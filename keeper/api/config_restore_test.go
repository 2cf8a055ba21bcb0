package api

import (
	"net/http/httptest"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/keeper/state"
)

func TestRestoreKeepsAnItemThatIsSetMeanwhile(t *testing.T) {
	onClock := func() {}
	m, s := newSolo(t, func() keeperapi.Time {
		onClock()
		return 1000
	})
	propose := func(op state.Op, body any) {
		r, err := m.Propose(t.Context(), state.Command{Op: op, Body: body})
		if err != nil || r.Error != nil {
			t.Fatal(err, r.Error)
		}
	}
	schema := keeperapi.Schema{{Name: "config.deny", Type: "enum", Default: "none", Values: []string{"none", "DOCUMENT,…"}}}
	propose(state.OpJoin, keeperapi.Join{ID: "n2", Schema: schema.Hash(), Definition: schema, LeaseMS: 10_000})
	backup, _ := m.state.Backup()
	readings := 0
	onClock = func() {
		readings++
		if readings == 2 { // the restore has looked at the current items
			propose(state.OpDocument, keeperapi.Document{ID: "doc-1", Item: "deny", Content: []byte("::1")})
			propose(state.OpTxn, keeperapi.Txn{Changes: []keeperapi.Assign{{Knob: "config.deny", Scope: keeperapi.Fleet, Value: "doc-1", List: true}}})
		}
	}
	_, err := s.restore(t.Context(), httptest.NewRequest("POST", "/", nil), identity{Role: keeperapi.RoleAdmin}, &keeperapi.RestoreRequest{Backup: backup})
	if item := m.state.Says(keeperapi.Fleet, "config.deny"); err != nil || item != "doc-1" {
		t.Errorf("the item is %q: %v", item, err)
	}
}
