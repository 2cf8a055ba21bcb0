package testrights

import (
	"encoding/base64"
	"encoding/json"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/client/backend"
)

// tokenKind says how the back end's tokens give a group.
type tokenKind int

const (
	noToken tokenKind = iota
	byClaim
	bySubscriptionToken
)

// Grant is the content of a token. With Join, it is a subscription token.
type Grant struct {
	User   string   `json:"user"`
	Groups []string `json:"groups,omitempty"`
	Join   string   `json:"join,omitempty"`
}

// Issuer signs tokens.
type Issuer struct {
	Name string
	Sign func(Grant) (string, error)
	// Caches says that a device gets the same connection token until the node has refused it.
	Caches bool
}

// issuers returns the Go library's signer, and then issuers with the habits of other software.
func issuers(key []byte) []Issuer {
	library := func(g Grant) (string, error) {
		if g.Join != "" {
			return backend.SignSubscriptionToken(key, backend.SubscriptionClaims{User: g.User, Group: g.Join, TTL: 10 * time.Minute})
		}
		return backend.SignToken(key, backend.Claims{User: g.User, Groups: g.Groups, TTL: time.Hour})
	}
	with := func(iat func(now time.Time) any) func(Grant) (string, error) {
		return func(g Grant) (string, error) {
			claims := jwt.MapClaims{"sub": g.User, "groups": g.Groups, "exp": time.Now().Add(time.Hour).Unix()}
			if g.Join != "" {
				claims = jwt.MapClaims{"for": g.User, "join": g.Join, "exp": time.Now().Add(10 * time.Minute).Unix()}
			}
			if at := iat(time.Now()); at != nil {
				claims["iat"] = at
			}
			return jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString(key)
		}
	}
	off := func(by time.Duration) func(Grant) (string, error) {
		return with(func(now time.Time) any { return now.Add(by).Unix() })
	}
	return []Issuer{
		{Name: "the Go library", Sign: library},
		{Name: "a cache", Sign: library, Caches: true},
		{Name: "whole seconds", Sign: off(0)},
		{Name: "no iat", Sign: with(func(time.Time) any { return nil }), Caches: true},
		{Name: "an early iat", Sign: off(-5 * time.Minute)},
		{Name: "a slightly late iat", Sign: off(3 * time.Second)},
		{Name: "a late iat", Sign: off(2 * time.Hour), Caches: true},
	}
}

// token is a signed Grant.
type token struct {
	Grant
	text     string
	iat      time.Time // zero without the claim
	signedAt time.Time
}

func (i Issuer) issue(g Grant) (*token, error) {
	t := &token{Grant: g, signedAt: time.Now()}
	var err error
	if t.text, err = i.Sign(g); err != nil {
		return nil, err
	}
	_, rest, _ := strings.Cut(t.text, ".")
	payload, _, _ := strings.Cut(rest, ".")
	var claims struct{ Iat float64 }
	text, _ := base64.RawURLEncoding.DecodeString(payload)
	if err = json.Unmarshal(text, &claims); claims.Iat != 0 {
		t.iat = time.UnixMicro(int64(claims.Iat * 1e6))
	}
	return t, err
}

func (t *token) isFromTheFuture() bool { return t.iat.Sub(t.signedAt) > time.Hour }

// revocation is the time in which a call took back earlier tokens. The zero value is no call.
type revocation struct{ began, ended time.Time }

// spares reports whether a token is certainly later than the call, and refuses whether it is certainly earlier.
func (r revocation) spares(t *token) bool {
	return r.ended.IsZero() || t.iat.After(r.ended) && t.signedAt.After(r.ended)
}

func (r revocation) refuses(t *token) bool { return t.iat.Before(r.began) }
