package api

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func TestExportRefusesTokens(t *testing.T) {
	m, s := newSolo(t, func() keeperapi.Time { return 1000 })
	m.setToken(t, keeperapi.TokenSet{Name: "admin", Role: "admin"})
	w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/v1/export", nil)
	r.Header.Set("Authorization", "Bearer admin")
	s.Handler().ServeHTTP(w, r)
	if w.Code != http.StatusForbidden {
		t.Errorf("%d: %s", w.Code, w.Body)
	}
}
