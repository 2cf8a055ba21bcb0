// Package auth decides who a client is: it verifies JSON Web Tokens against
// keys that may change while they are in use. It holds no connection; how a
// token reaches it is the business of wire and session.
package auth

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"iter"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
)

// Bounds of a token, in bytes and entries. They are part of the protocol,
// hence no knobs.
const (
	TokenMax  = 8 << 10
	GroupsMax = 256 // also of patterns of groups
	LoginsMax = 256
)

// Verifier tells whose token it is. Verify may be called from any goroutine;
// its errors are *Error. With CodeKeys it wants to be asked again soon, and told
// how long ago the token came.
type Verifier interface {
	Verify(token string, waited time.Duration) (Identity, error)
}

// Identity is what a client may act as.
type Identity struct {
	Users     []string   // at least one; the first is the subject
	Groups    []string   // to bind at once
	Logins    []string   // further users that the client may log in
	AnyLogin  bool       // it may log in any user
	Binds     []string   // groups that the client may join, also as PREFIX*; nil: the token does not say
	Publishes []string   // groups to which the client may publish, like Binds
	Info      string     // JSON that the members of presence groups see; may be empty
	Login     push.Login // from the sid claim
	Expires   time.Time  // when the connection must end; zero = never
	Credential
}

// Credential says which revocations apply to a token. It has 16 bytes.
type Credential struct {
	// Issued is the iat claim in µs since 1970, or 0 without it. For a client without a token it is the time of the login.
	Issued int64
	Key    KeyID // 0 if no key has signed it, or if that is not known
}

// IssuedNow returns the credential of a client that has no token.
func IssuedNow() Credential { return Credential{Issued: time.Now().UnixMicro()} }

// MayLogin tells whether the client may add the user to its session.
func (id Identity) MayLogin(user string) bool {
	return id.AnyLogin && !isReserved(user) || slices.Contains(id.Users, user) || slices.Contains(id.Logins, user)
}

// MayBind tells whether patterns, as in Identity.Binds, allow to join a group.
func MayBind(patterns iter.Seq[string], group string) bool {
	for p := range patterns {
		if push.Matches(p, group) {
			return true
		}
	}
	return false
}

// Open is the identity of a client that names itself, as --auth none allows:
// it is who it says and may log in anybody. Errors are *Error.
func Open(users, groups []string) (Identity, error) {
	if len(users) == 0 {
		return Identity{}, refuse(CodeClaims, "the user is missing: add ?user=NAME")
	}
	for _, l := range []struct {
		what            string
		names           []string
		bytesMax, count int
	}{{"user", users, push.UserIDMax, LoginsMax}, {"group", groups, push.GroupIDMax, GroupsMax}} {
		if len(l.names) > l.count || slices.ContainsFunc(l.names, func(n string) bool { return !push.GoodName(n, l.bytesMax) }) {
			return Identity{}, refuse(CodeClaims, fmt.Sprintf("each %s must have 1 to %d bytes without control characters, and at most %d are allowed", l.what, l.bytesMax, l.count))
		}
	}
	if slices.ContainsFunc(slices.Concat(users, groups), push.LooksLikePattern[string]) {
		return Identity{}, refuse(CodeClaims, "a name "+push.NoPattern)
	}
	// pushctl check names its own user on a node without authentication.
	if slices.ContainsFunc(users, func(user string) bool { return isReserved(user) && !checkUserForm.MatchString(user) }) {
		return Identity{}, refuse(CodeClaims, "the user "+whyReserved)
	}
	return Identity{Users: users, Groups: groups, AnyLogin: true, Credential: IssuedNow()}, nil
}

const whyReserved = "has a reserved name: choose a name that does not begin with " + push.CheckUser

// checkUserForm matches the results of pushdapi.CheckUser.
var checkUserForm = regexp.MustCompile(`^` + push.CheckUser + `[0-9a-f]{16}$`)

// isReserved reports whether the node would treat a user as a check, which gets no broadcasts and is not counted.
func isReserved(user string) bool { return strings.HasPrefix(user, push.CheckUser) }

// LeewayMax limits JWTOptions.Leeway. More would make exp meaningless.
const LeewayMax = 5 * time.Minute

// Code is why a token was refused, one stable word that also goes to the
// client and the metrics.
type Code string

// The codes.
const (
	CodeMalformed Code = "malformed" // not a token, or too large
	CodeAlgorithm Code = "algorithm" // signed in a way that no configured key allows
	CodeSignature Code = "signature" // not signed by a configured key
	CodeExpired   Code = "expired"   // exp has passed
	CodeClaims    Code = "claims"    // sub, aud, iss, nbf, crit, groups, binds or logins do not fit
	CodeKeys      Code = "keys"      // nobody knows yet: keys are being fetched
	// CodeCertificate: no certificate where one is asked for, or one without a name.
	CodeCertificate Code = "certificate"
)

// Error says why a token was refused. The message is safe to show to the
// client: it holds nothing of the token, the keys or the configuration.
type Error struct {
	Code    Code
	Message string
}

func (e *Error) Error() string { return e.Message }

func refuse(c Code, message string) *Error { return &Error{c, message} }

// Verify implements Verifier. What is wrong with the signature is said before
// what is wrong with the claims.
func (v *JWT) Verify(token string, waited time.Duration) (Identity, error) {
	all, key, err := v.verified(token, waited)
	if err != nil {
		return Identity{}, err
	}
	if kind, ok := all[teewire.KeyClaim].(string); ok && v.Shadow {
		v.verifySpecimen(kind)
	}
	v.usage.bytes.Store(int64(len(token)))
	return v.identity(all, key)
}

// verified returns the claims of a token that has a valid signature.
func (v *JWT) verified(token string, waited time.Duration) (map[string]any, KeyID, error) {
	if token == "" {
		return nil, 0, refuse(CodeMalformed, "no token: send it as Authorization: Bearer, ?token= or a push.token. subprotocol, or set auth.jwt.cookie")
	}
	if len(token) > TokenMax {
		return nil, 0, refuse(CodeMalformed, "the token is larger than 8 KiB")
	}
	if waited > 0 && v.asks(waited) {
		return nil, 0, errLater
	}
	t, ok := parseToken(token)
	if !ok {
		return nil, 0, refuse(CodeMalformed, "the token is not a JSON Web Token")
	}
	key, err := v.signed(t, waited)
	if err != nil {
		return nil, 0, err
	}
	if t.critical { // RFC 7515 section 4.1.11
		return nil, 0, refuse(CodeClaims, "the token's crit header requires an extension that this server does not support")
	}
	v.usage.tokens.Add(1)
	return t.claims, key, nil
}

// token is a JSON Web Token in its compact form, taken apart.
type token struct {
	alg, kid  string
	critical  bool // there is a crit
	whole     string
	text      string // that was signed
	signature []byte
	claims    map[string]any
}

func parseToken(s string) (t token, ok bool) {
	parts := strings.Split(s, ".")
	if len(parts) != 3 {
		return t, false
	}
	var header map[string]any // a struct would take ALG for alg
	for i, into := range []any{&header, &t.claims} {
		data, err := segments.DecodeSegment(parts[i])
		if err != nil || !decodeExactly(data, into) {
			return t, false
		}
		keepInfo(t.claims, data)
	}
	t.alg, ok = header["alg"].(string)
	t.kid, _ = header["kid"].(string)
	_, t.critical = header["crit"]
	t.whole = s
	t.text = s[:len(parts[0])+1+len(parts[1])]
	var err error
	t.signature, err = segments.DecodeSegment(parts[2])
	return t, ok && err == nil && t.claims != nil
}

// decodeExactly is json.Unmarshal, but keeps numbers as json.Number, because a float64 rounds IDs above 2^53.
func decodeExactly(data []byte, into any) bool {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	return decoder.Decode(into) == nil && len(bytes.TrimLeft(data[decoder.InputOffset():], " \t\r\n")) == 0
}

var (
	raw64    = base64.RawURLEncoding.Strict()
	segments = jwt.NewParser(jwt.WithStrictDecoding(), jwt.WithPaddingAllowed())
)

// identity reads the claims; the error names the one that does not fit.
func (v *JWT) identity(m map[string]any, key KeyID) (Identity, error) {
	c := v.mapping.apply(m)
	m = c.all
	sub, _ := m["sub"].(string)
	id := Identity{Users: []string{sub}, Groups: c.names("groups", push.GroupIDMax, GroupsMax),
		Logins: c.names("logins", push.UserIDMax, LoginsMax), Publishes: c.names("publishes", push.GroupIDMax, GroupsMax), Info: c.info(), Login: c.login()}
	if slices.Equal(id.Logins, []string{"*"}) {
		id.Logins, id.AnyLogin = nil, true
	}
	if _, said := m["binds"]; said { // null is how some write an empty list
		id.Binds = append([]string{}, c.names("binds", push.GroupIDMax, GroupsMax)...)
	}
	id.Credential = Credential{Issued: v.issued(m), Key: key}
	id.Expires = v.limitLifetime(&c, id.Issued, v.validate(&c))
	if !push.GoodName(sub, push.UserIDMax) {
		c.refuse("sub", fmt.Sprintf("must name the user: a string of 1 to %d bytes without control characters", push.UserIDMax))
	}
	if isReserved(sub) || slices.ContainsFunc(id.Logins, isReserved) {
		c.refuse("user", whyReserved)
	}
	c.noPatterns("sub", sub)
	c.noPatterns("groups", id.Groups...)
	c.noPatterns("logins", id.Logins...)
	c.onlyPrefixes("binds", id.Binds)
	c.onlyPrefixes("publishes", id.Publishes)
	if c.err != nil {
		return Identity{}, c.err
	}
	v.withoutIAT.note(id.Issued, v.Now())
	return id, nil
}

// validate checks the claims that every token needs, and returns when the token ends.
func (v *JWT) validate(c *claims) time.Time {
	m := c.all
	expires, begins, now := c.time("exp").Add(v.Leeway), c.time("nbf"), v.Now()
	audience, several := m["aud"].([]any)
	if !several {
		audience = []any{m["aud"]}
	}
	switch {
	case m["exp"] == nil:
		c.refuse("exp", "is missing: the token must have an expiry time")
	case c.err == nil && !now.Before(expires):
		c.err = refuse(CodeExpired, "the token has expired (exp): connect with a new token")
	case now.Before(begins.Add(-v.Leeway)):
		c.refuse("nbf", "is in the future: wait, or check the clocks")
	case (&claims{all: m}).time("iat").After(now.Add(v.Leeway)): // the token would count as later than revocations
		c.refuse("iat", "is in the future: give it in seconds since 1970 in UTC, and check the clocks")
	case len(v.audiences) > 0 && !slices.ContainsFunc(v.audiences, func(name string) bool { return slices.Contains(audience, any(name)) }):
		c.refuse("aud", "does not match this server's audience (auth.jwt.audience)")
	case len(v.audiences) == 0 && (v.KeySet || v.urlReplaced.Load()) && m["aud"] != nil: // RFC 7519 section 4.1.3
		c.refuse("aud", "is for another service: this server has no audience configured (auth.jwt.audience)")
	case v.Issuer != "" && m["iss"] != v.Issuer:
		c.refuse("iss", "is not the issuer that this server accepts")
	}
	return expires
}

// issued reads iat. A token with a malformed iat counts as old, and no token was issued later than it is shown.
func (v *JWT) issued(all map[string]any) int64 {
	c := claims{all: all}
	at := c.time("iat")
	if c.err != nil || at.IsZero() {
		return 0
	}
	return min(at.UnixMicro(), v.Now().UnixMicro())
}

// limitLifetime returns when a token ends, so that it does not outlive the revocations that apply to it.
func (v *JWT) limitLifetime(c *claims, issued int64, expires time.Time) time.Time {
	if v.LifetimeMax == nil || c.err != nil {
		return expires
	}
	limit := v.LifetimeMax() + v.Leeway
	end := time.UnixMicro(issued).Add(limit)
	switch {
	case issued == 0 && expires.Sub(v.Now()) > limit+v.Leeway:
		c.refuse("exp", "is further ahead than the knob tokens.lifetime_max allows for a token without iat: add iat, or shorten the lifetime")
	case issued == 0 || expires.Before(end):
	case v.Now().Before(end):
		return end
	default:
		c.err = refuse(CodeExpired, "the token is older (iat) than the knob tokens.lifetime_max allows: connect with a new token")
	}
	return expires
}

// claims keeps the first error.
type claims struct {
	all map[string]any
	err *Error
}

func (c *claims) refuse(name, why string) {
	if c.err == nil {
		c.err = refuse(CodeClaims, "the token's "+name+" "+why)
	}
}

// noPatterns refuses a claim whose names look like patterns.
func (c *claims) noPatterns(claim string, names ...string) {
	if slices.ContainsFunc(names, push.LooksLikePattern[string]) {
		c.refuse(claim, push.NoPattern)
	}
}

// onlyPrefixes refuses a claim with a pattern that is more than a prefix.
func (c *claims) onlyPrefixes(claim string, patterns []string) {
	if slices.ContainsFunc(patterns, func(p string) bool { return push.LooksLikePattern(strings.TrimSuffix(p, "*")) }) {
		c.refuse(claim, "has a pattern that is not a prefix: a * can stand only at the end, as in room:*")
	}
}

// login reads the sid claim. It ignores values other than strings and numbers, which earlier releases accept too.
func (c *claims) login() push.Login {
	switch sid := c.all["sid"].(type) {
	case string:
		return push.LoginOf(sid)
	case json.Number:
		if whole, fraction, _ := strings.Cut(string(sid), "."); !strings.ContainsAny(whole, "eE") && strings.Trim(fraction, "0") == "" {
			return push.LoginOf(whole)
		}
		n, _ := sid.Float64() // an infinite value names a login too
		return push.LoginOf(strconv.FormatFloat(n, 'f', -1, 64))
	}
	return 0
}

// names reads an array of names, which may be missing.
func (c *claims) names(name string, bytesMax, countMax int) (list []string) {
	items, ok := c.all[name].([]any)
	if !ok && c.all[name] != nil || len(items) > countMax {
		c.refuse(name, fmt.Sprintf("must be an array of at most %d strings", countMax))
		return nil
	}
	for _, item := range items {
		text, _ := item.(string)
		if !push.GoodName(text, bytesMax) {
			c.refuse(name, fmt.Sprintf("must hold strings of 1 to %d bytes without control characters", bytesMax))
			return nil
		}
		list = append(list, text)
	}
	return list
}

// Seconds since 1970. From the first on a number counts milliseconds, as
// JavaScript does; from the second on it is what issuers write for "never".
const (
	year5138  = 1e11
	neverFrom = 9e18
	year10000 = 253402300800
)

// time reads a NumericDate (RFC 7519 section 2), also one within quotes.
func (c *claims) time(name string) time.Time {
	var n float64
	switch v := c.all[name].(type) {
	case nil:
		return time.Time{}
	case json.Number:
		var err error
		if n, err = v.Float64(); err != nil {
			c.refuse(name, "must be a number of seconds since 1970")
		}
	default:
		text, _ := v.(string)
		if err := json.Unmarshal([]byte(text), &n); err != nil {
			c.refuse(name, "must be a number of seconds since 1970")
		}
	}
	switch {
	case n >= year5138*1000 && n < neverFrom:
		c.refuse(name, "is too large to be in seconds or milliseconds: specify seconds since 1970")
	case n >= year5138 && n < neverFrom:
		n /= 1000
	}
	seconds, fraction := math.Modf(max(0, min(n, year10000)))
	return time.Unix(int64(seconds), int64(fraction*1e9))
}
