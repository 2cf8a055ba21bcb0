package api

import (
	"context"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// mixed is a member of a cluster in which another keeper runs 0.3.0.
type mixed struct{ *solo }

func (m mixed) Propose(ctx context.Context, c state.Command) (keeperapi.Result, error) {
	if c.Needs() > 5 {
		return keeperapi.Result{}, refuse(keeperapi.CodeVersion, "upgrade first")
	}
	return m.solo.Propose(ctx, c)
}

func TestJoinTokensAreListedAndRevoked(t *testing.T) {
	m, s := newSolo(t, func() keeperapi.Time { return 1000 })
	host := keeperapi.Applicant{Name: "a", Address: "a", Hash: keeperapi.HashToken("a"), NodeKey: []byte("n"), KeeperKey: []byte("k")}
	founding := keeperapi.Founding{CA: keeperapi.CA{Key: "key"}, Secret: "secret", Host: host, AdminHash: keeperapi.HashToken("root")}
	if r, err := m.Propose(t.Context(), state.Command{Op: state.OpFound, Body: founding}); err != nil || r.Error != nil {
		t.Fatal(err, r.Error)
	}
	m.setToken(t, keeperapi.TokenSet{Name: "dana", Role: "admin"})
	f := func(token, method, path, body, want string) {
		t.Helper()
		w, r := httptest.NewRecorder(), httptest.NewRequest(method, "/v1/invitations"+path, strings.NewReader(body))
		r.Header.Set("Authorization", "Bearer "+token)
		s.Handler().ServeHTTP(w, r)
		if got := fmt.Sprintf("%d %s", w.Code, w.Body); !strings.HasPrefix(got, want) {
			t.Errorf("%s %s: got %s, want %s", method, path, got, want)
		}
	}
	invite := func(digit string) {
		t.Helper()
		f("dana", "POST", "", `{"hash":"`+strings.Repeat(digit, 64)+`","expires_ms":5000,"creator":{"who":"forged"}}`, "20")
	}
	s.cfg.Member = mixed{m}
	invite("a")
	s.cfg.Member = m
	invite("b")
	const old = `{"id":"aaaaaaaaaaaa","expires_ms":5000}`
	f("root", "GET", "", "", `200 [`+old+`,{"id":"bbbbbbbbbbbb","expires_ms":5000,"creator":{"who":"dana","token":"dana"}}]`)
	m.setToken(t, keeperapi.TokenSet{Name: "dana", Remove: true})
	f("root", "GET", "", "", `200 [`+old+`]`)
	f("root", "DELETE", "/aaaaaaaaaaaa", "", "20")
	f("root", "DELETE", "/aaaaaaaaaaaa", "", "404")
	f("root", "GET", "", "", `200 []`)
}
