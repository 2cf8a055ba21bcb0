package auth

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestNamesOfChecksAreReserved(t *testing.T) {
	b := newBench(t)
	v := b.verifier(t, b.options())
	f := func(user string, withCredential, withoutAuth bool) {
		t.Helper()
		_, asSubject := v.Verify(b.sign(t, jwt.SigningMethodHS256, b.secret, b.good(jwt.MapClaims{"sub": user})), 0)
		_, asLogin := v.Verify(b.sign(t, jwt.SigningMethodHS256, b.secret, b.good(jwt.MapClaims{"logins": []string{user}})), 0)
		_, certified := Certified(&x509.Certificate{Subject: pkix.Name{CommonName: user}})
		for _, err := range []error{asSubject, asLogin, certified} {
			if (err == nil) != withCredential {
				t.Errorf("%s with a credential: got %v, want accepted = %v", user, err, withCredential)
			}
		}
		if _, err := Open([]string{user}, nil); (err == nil) != withoutAuth {
			t.Errorf("%s without authentication: got %v, want accepted = %v", user, err, withoutAuth)
		}
	}
	f("pushd-probe-fan", true, true)
	f("pushd-probe-check-ann", false, false)
	f(pushdapi.CheckUser("token"), false, true)
}

func TestAnyLoginExcludesReservedNames(t *testing.T) {
	id := Identity{Users: []string{"ann"}, AnyLogin: true}
	if !id.MayLogin("bob") || id.MayLogin(pushdapi.CheckUser("token")) {
		t.Error(`logins ["*"] must allow every user except the reserved ones`)
	}
}
