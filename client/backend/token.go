// Package backend has the helpers that an application's back end needs besides publishing.
//
//   - [SignToken] and [SignSubscriptionToken] create the tokens with which clients log in and subscribe. They need no
//     connection to a node.
//   - [VerifyWebhook] checks that a request comes from a node and is at most five minutes old, and returns its events.
//     A node can repeat a request, so ignore one whose [Webhook] has an ID that you have handled.
//   - [API] calls the server API of one node, for example to find, kick or ban a user. It does not retry.
//
// To send messages with retries, use [github.com/pushfleet/pushfleet/client/publish].
package backend

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"time"

	"github.com/pushfleet/pushfleet/internal/text/jsontext"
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

	Publishes []string // names or prefixes of the groups to which the client may publish; none by default
	Info      any      // at most 1 KiB of JSON that the members of presence groups see

	SID string // the same in all tokens of one login, which API.EndLogin can then end
}

// SignToken returns a token for a client. The secret is a P-256 private key in PKCS #8 PEM, as pushctl init creates it
// (ES256), or the content of the node's --auth-jwt-hs256-secret-file (HS256), whose trailing newline is ignored.
func SignToken(secret []byte, c Claims) (string, error) {
	if c.User == "" || c.TTL <= 0 {
		return "", errors.New("a token needs a User and a positive TTL")
	}
	if err := jsontext.CheckNames([]string{c.User, c.SID}, c.Groups, c.Binds, c.Logins, c.Publishes); err != nil {
		return "", err
	}
	return sign(secret, struct {
		Sub string `json:"sub"`
		common
		Groups    []string `json:"groups,omitempty"`
		Binds     []string `json:"binds"` // never absent, which allows every group where groups.open is on
		Logins    []string `json:"logins,omitempty"`
		Publishes []string `json:"publishes,omitempty"`
		SID       string   `json:"sid,omitempty"`
	}{c.User, common{issuedNow(), expiry(c.TTL), c.Info, c.Audience, c.Issuer}, c.Groups, append([]string{}, c.Binds...), c.Logins, c.Publishes, c.SID})
}

// SubscriptionClaims say which user may join which group.
type SubscriptionClaims struct {
	User, Group string
	TTL         time.Duration // in which the token can be used: a minute by default, and at most 15
	Publish     bool          // the client may publish to the group
	Member      string        // the name under which the group's other members see the user, if it is not User
	Info        any           // replaces the Info of the connection's token in this group
	Audience    string
	Issuer      string
}

// SignSubscriptionToken returns a token that lets a user join one group. It cannot open a connection.
func SignSubscriptionToken(secret []byte, c SubscriptionClaims) (string, error) {
	if c.User == "" || c.Group == "" || c.TTL < 0 || c.TTL > 15*time.Minute {
		return "", errors.New("a subscription token needs a User, a Group and a TTL of at most 15 minutes")
	}
	if err := jsontext.CheckNames([]string{c.User, c.Group, c.Member}); err != nil {
		return "", err
	}
	return sign(secret, struct {
		Join string `json:"join"`
		For  string `json:"for"`
		common
		Publish bool   `json:"publish,omitempty"`
		Member  string `json:"member,omitempty"`
	}{c.Group, c.User, common{issuedNow(), expiry(cmp.Or(c.TTL, time.Minute)), c.Info, c.Audience, c.Issuer}, c.Publish, c.Member})
}

// common is the claims that both kinds of tokens have.
type common struct {
	Iat  float64 `json:"iat"`
	Exp  int64   `json:"exp"`
	Info any     `json:"member_info,omitempty"`
	Aud  string  `json:"aud,omitempty"`
	Iss  string  `json:"iss,omitempty"`
}

// issuedNow has milliseconds, so that a token counts as later than a revocation in the same second.
func issuedNow() float64 { return float64(time.Now().UnixMilli()) / 1000 }

func expiry(ttl time.Duration) int64 { return time.Now().Add(ttl + time.Second - 1).Unix() }

// secretText undoes what Windows adds to an ASCII secret, as the node does: a byte order mark, and the zeros of UTF-16.
// The node's decoder would add a module to every program that uses this package.
func secretText(secret []byte) []byte {
	if wide, ok := bytes.CutPrefix(secret, []byte("\xff\xfe")); ok && 2*bytes.Count(wide, []byte{0}) == len(wide) {
		return bytes.ReplaceAll(wide, []byte{0}, nil)
	}
	return bytes.TrimPrefix(secret, []byte("\uFEFF"))
}

func sign(secret []byte, claims any) (string, error) {
	if secret = bytes.TrimRight(secretText(secret), "\r\n"); len(secret) < 32 {
		return "", errors.New("the token secret needs at least 32 bytes: create it with openssl rand -hex 32")
	}
	payload, err := json.Marshal(claims)
	if err != nil {
		return "", err
	}
	if bytes.Contains(secret, []byte("-----BEGIN ")) {
		return signES256(secret, payload)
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
