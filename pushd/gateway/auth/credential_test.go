package auth

import (
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

func TestIssuedAndLifetime(t *testing.T) {
	const day = 24 * time.Hour
	now, secret := time.Unix(1_800_000_000, 0), []byte(strings.Repeat("s", 32))
	v, _ := NewJWT(JWTOptions{Now: func() time.Time { return now }, LifetimeMax: func() time.Duration { return 30 * day }})
	keys, _ := ParseSecret(secret)
	v.UseSecret(keys)
	f := func(iat any, lifetime time.Duration, wantIssued int64, wantLeft time.Duration, wantCode Code) {
		t.Helper()
		token, _ := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"sub": "ann", "iat": iat, "exp": now.Add(lifetime).Unix()}).SignedString(secret)
		id, err := v.Verify(token, 0)
		if codeOf(id, err) != wantCode || err == nil && (id.Issued != wantIssued || id.Expires.Sub(now) != wantLeft) {
			t.Errorf("iat %v for %v: %+v, %v", iat, lifetime, id, err)
		}
	}
	f(1_799_999_999.5, day, 1_799_999_999_500_000, day, "")
	f(1_800_000_009, day, 0, 0, CodeClaims)
	f(nil, day, 0, day, "")
	f("yesterday", day, 0, day, "")
	f(nil, 31*day, 0, 0, CodeClaims)
	f(now.Add(-29*day).Unix(), 365*day, now.Add(-29*day).UnixMicro(), day, "")
	f(now.Add(-31*day).Unix(), 365*day, 0, 0, CodeExpired)
	v.Leeway = 10 * time.Second
	f(1_800_000_009, day, now.UnixMicro(), day+v.Leeway, "")
	f(1_800_000_011, day, 0, 0, CodeClaims)
}

func TestRemovedKeysAreReported(t *testing.T) {
	removed := 0
	v, _ := NewJWT(JWTOptions{KeysRemoved: func(n int) { removed += n }})
	f := func(secret string, want int) {
		t.Helper()
		keys, _ := ParseSecret([]byte(secret))
		v.UseSecret(keys)
		if removed != want {
			t.Errorf("%q: %d keys were removed, want %d", secret, removed, want)
		}
	}
	f(strings.Repeat("a", 32), 0)
	f(strings.Repeat("a", 32)+"\n", 0)
	f(strings.Repeat("b", 32), 1)
}
