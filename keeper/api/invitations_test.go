package api

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/keeper/state"
)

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
	withoutCreator := keeperapi.Invitation{Hash: strings.Repeat("a", 64), Expires: 5000}
	if r, err := m.Propose(t.Context(), state.Command{Op: state.OpInvite, Body: withoutCreator}); err != nil || r.Error != nil {
		t.Fatal(err, r.Error)
	}
	invite("b")
	const old = `{"id":"aaaaaaaaaaaa","expires_ms":5000}`
	f("root", "GET", "", "", `200 [`+old+`,{"id":"bbbbbbbbbbbb","expires_ms":5000,"creator":{"who":"dana","token":"dana"}}]`)
	m.setToken(t, keeperapi.TokenSet{Name: "dana", Remove: true})
	f("root", "GET", "", "", `200 [`+old+`]`)
	f("root", "DELETE", "/aaaaaaaaaaaa", "", "20")
	f("root", "DELETE", "/aaaaaaaaaaaa", "", "404")
	f("root", "GET", "", "", `200 []`)
}
