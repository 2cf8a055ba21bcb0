// Package backend has helpers for an application's back end: it signs client tokens, verifies webhooks
// and calls the server API. To send many messages, or to send with retries, use client/publish.
package backend

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"time"
)

// Claims say which user a token identifies and which rights it gives.
type Claims struct {
	User     string
	TTL      time.Duration // until the token expires
	Groups   []string      // joined on connecting
	Binds    []string      // names or prefixes such as "shop:*" that the client may subscribe to; none by default
	Logins   []string      // further users that the client may log in as
	Audience string
	Issuer   string
}

// SignToken returns an HS256 token for a client. The secret is the content of the node's
// --auth-jwt-hs256-secret-file; as on the node, a trailing newline is not part of it.
func SignToken(secret []byte, c Claims) (string, error) {
	if secret = bytes.TrimRight(secret, "\r\n"); len(secret) < 32 {
		return "", errors.New("the token secret needs at least 32 bytes: create it with openssl rand -hex 32")
	}
	if c.User == "" || c.TTL <= 0 {
		return "", errors.New("a token needs a User and a positive TTL")
	}
	payload, err := json.Marshal(struct {
		Sub    string   `json:"sub"`
		Exp    int64    `json:"exp"`
		Groups []string `json:"groups,omitempty"`
		Binds  []string `json:"binds"` // never absent, which could allow every group
		Logins []string `json:"logins,omitempty"`
		Aud    string   `json:"aud,omitempty"`
		Iss    string   `json:"iss,omitempty"`
	}{c.User, time.Now().Add(c.TTL + time.Second - 1).Unix(), c.Groups, append([]string{}, c.Binds...), c.Logins, c.Audience, c.Issuer})
	if err != nil {
		return "", err
	}
	encode := base64.RawURLEncoding.EncodeToString
	text := encode([]byte(`{"alg":"HS256","typ":"JWT"}`)) + "." + encode(payload)
	return text + "." + encode(mac(secret, []byte(text))), nil
}

func mac(secret []byte, parts ...[]byte) []byte {
	h := hmac.New(sha256.New, secret)
	for _, part := range parts {
		h.Write(part)
	}
	return h.Sum(nil)
}
