package api

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/keeper/state"
)

func TestOnlyAdminsChangeConfiguration(t *testing.T) {
	m, s := newSolo(t, func() keeperapi.Time { return 1000 })
	schema := keeperapi.Schema{{Name: "config.deny", Type: "enum", Default: "none", Values: []string{"none", "DOCUMENT,…"}}}
	if r, err := m.Propose(t.Context(), state.Command{Op: state.OpJoin, Body: keeperapi.Join{ID: "n2", Schema: schema.Hash(), Definition: schema, LeaseMS: 10_000}}); err != nil || r.Error != nil {
		t.Fatal(err, r.Error)
	}
	m.setToken(t, keeperapi.TokenSet{Name: "admin", Role: "admin"})
	m.setToken(t, keeperapi.TokenSet{Name: "operate", Role: "operate"})
	f := func(token, path, body string, want int) {
		t.Helper()
		w, r := httptest.NewRecorder(), httptest.NewRequest("POST", path, strings.NewReader(body))
		r.Header.Set("Authorization", "Bearer "+token)
		if s.Handler().ServeHTTP(w, r); w.Code != want {
			t.Errorf("%s %s as %s: %d %s, want %d", path, body, token, w.Code, w.Body, want)
		}
	}
	const set = `"changes":[{"knob":"config.deny","scope":"fleet","value":"doc-1"}]`
	f("admin", "/v1/config/documents", `{"id":"doc-1","item":"deny","content":"Ojox"}`, 200)
	f("operate", "/v1/txn", "{"+set+"}", 403)
	f("operate", "/v1/rollouts", `{"steps":["all"],`+set+"}", 403)
	f("admin", "/v1/txn", "{"+set+"}", 503) // no node has checked it
	f("admin", "/v1/txn", `{"now_all":true,"why":"test",`+set+"}", 200)
	f("operate", "/v1/txn", `{"changes":[{"knob":"config.deny","scope":"fleet","unset":true}]}`, 403)
	f("operate", "/v1/rollback", `{"to":0,"knobs":["config.deny"]}`, 403)
	f("operate", "/v1/rollback", `{"to":0}`, 409)
	f("operate", "/v1/txn", `{"changes":[{"knob":"a.max","scope":"fleet","value":"2"}]}`, 200)
	start := keeperapi.RolloutStart{Steps: []string{"1", "all"}, Changes: []keeperapi.Assign{{Knob: "config.deny", Scope: "fleet", Value: "none"}}}
	if r, err := m.Propose(t.Context(), state.Command{Op: state.OpRolloutStart, Body: start}); err != nil || r.Error != nil {
		t.Fatal(err, r.Error)
	}
	rollout := "/v1/rollouts/" + s.cfg.State.Rollouts()[0].ID
	f("operate", rollout+"/advance", `{"force":true}`, 403)
	f("operate", rollout+"/abort", `{}`, 403)
	f("admin", rollout+"/abort", `{}`, 200)
	f("operate", "/v1/rollback", `{"to":0}`, 200)
	if item, knob := m.state.Says(keeperapi.Fleet, "config.deny"), m.state.Says(keeperapi.Fleet, "a.max"); item != "doc-1" || knob != "" {
		t.Errorf("after a rollback of all knobs, the item is %q and the knob %q", item, knob)
	}
}
