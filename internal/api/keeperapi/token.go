package keeperapi

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// Role is what the bearer of a token may do. Operators may publish, too;
// readers may not.
type Role string

// The roles.
const (
	RolePublish Role = "publish" // send messages through nodes, and nothing else
	RoleRead    Role = "read"
	RoleOperate Role = "operate" // turn knobs, run rollouts
	RoleAdmin   Role = "admin"   // tokens, limits, members, break-glass
)

// Allows tells whether the role includes what needs the other.
func (r Role) Allows(need Role) bool {
	if need == RolePublish {
		return r == RolePublish || r.Allows(RoleOperate)
	}
	return r.rank() >= need.rank() && need.rank() > 0
}

func (r Role) rank() int {
	switch r {
	case RoleRead:
		return 1
	case RoleOperate:
		return 2
	case RoleAdmin:
		return 3
	}
	return 0
}

// Known tells whether there is such a role.
func (r Role) Known() bool { return r == RolePublish || r.rank() > 0 }

// Kinds of call that a token of role publish may be narrowed to.
const (
	CallSend      = "send"      // POST /v1/send
	CallBroadcast = "broadcast" // POST /v1/broadcast
	CallPublish   = "publish"   // POST /v1/publish
	CallUsers     = "users"     // GET /v1/users/…
	CallKick      = "kick"      // DELETE /v1/users/…/sessions, …/logins/… and …/tokens
	CallGroups    = "groups"    // /v1/groups/…
	CallDelete    = "delete"    // POST /v1/delete and /v1/erase, and GET /v1/wipe
)

var calls = []string{CallSend, CallBroadcast, CallPublish, CallUsers, CallKick, CallGroups, CallDelete}

// Calls are all kinds of call.
func Calls() []string { return slices.Clone(calls) }

// Rights narrow role publish. With neither users nor groups everybody is covered,
// otherwise those who are named.
type Rights struct {
	Only   []string `json:"only,omitempty"`   // kinds of call; none: all
	Users  []string `json:"users,omitempty"`  // names, or beginnings: "shop:*"
	Groups []string `json:"groups,omitempty"` // likewise

	// EventAgeMS is how old the token's events may be at their publish before they count as late; 0 for EventAgeDefault.
	EventAgeMS int64 `json:"event_age_max_ms,omitempty"`
}

// EventAgeDefault is how old the events of a token may be at their publish, unless the token says otherwise. It covers
// the retries of a webhook, and a clock that is somewhat wrong.
const EventAgeDefault = 5 * time.Minute

// The range of Rights.EventAgeMS.
const (
	eventAgeMin = time.Second
	eventAgeMax = 365 * 24 * time.Hour
)

// EventAge returns how old the token's events may be at their publish.
func (r *Rights) EventAge() time.Duration {
	return cmp.Or(time.Duration(r.EventAgeMS)*time.Millisecond, EventAgeDefault)
}

// RightsMax bounds the names and beginnings of Rights together, in bytes.
const RightsMax = 4096

// Empty tells whether nothing is narrowed.
func (r *Rights) Empty() bool { return len(r.Only)+len(r.Users)+len(r.Groups) == 0 }

// Check says what is wrong with the rights of a role.
func (r *Rights) Check(role Role) error {
	if role != RolePublish && !r.Empty() {
		return fmt.Errorf("a token with the role %s cannot be restricted to calls, users or groups: omit the restrictions, or use the role publish", role)
	}
	if r.EventAgeMS != 0 && !role.Allows(RolePublish) {
		return fmt.Errorf("a token with the role %s publishes no events: omit their age, or use the role publish", role)
	}
	if r.EventAgeMS != 0 && (r.EventAgeMS < eventAgeMin.Milliseconds() || r.EventAgeMS > eventAgeMax.Milliseconds()) {
		return errors.New("the age of a token's events is out of range: specify 1s to 365d")
	}
	for i, c := range r.Only {
		if !slices.Contains(calls, c) || slices.Contains(r.Only[:i], c) {
			return fmt.Errorf("unknown or duplicate call type %.40q: use each of %s at most once", c, strings.Join(calls, ", "))
		}
	}
	bytes := 0
	for _, p := range slices.Concat(r.Users, r.Groups) {
		if bytes += len(p); bytes > RightsMax {
			return fmt.Errorf("the token's user and group names have more than %d bytes in total: use prefixes such as shop:*, or create several tokens", RightsMax)
		}
		if p == "" || len(p) > 256 || strings.Contains(strings.TrimSuffix(p, "*"), "*") {
			return fmt.Errorf("%.40q is not a valid pattern: specify a name, or a prefix followed by one *, such as shop:*", p)
		}
	}
	return nil
}

// named tells whether users or groups are named: then others are not covered, of
// either kind.
func (r *Rights) named() bool { return len(r.Users)+len(r.Groups) > 0 }

// User tells whether a user is covered.
func (r *Rights) User(name string) bool { return !r.named() || matches(r.Users, name) }

// Group tells whether a group is covered, whoever is in it.
func (r *Rights) Group(name string) bool { return !r.named() || matches(r.Groups, name) }

// All tells whether everybody is covered.
func (r *Rights) All() bool {
	return !r.named() || slices.Contains(r.Users, "*") && slices.Contains(r.Groups, "*")
}

func matches(patterns []string, name string) bool {
	for _, p := range patterns {
		if begin, open := strings.CutSuffix(p, "*"); open && strings.HasPrefix(name, begin) || p == name {
			return true
		}
	}
	return false
}

// Token lets its bearer in. Only the hash of the secret is kept.
type Token struct {
	Name string `json:"name"`
	Role Role   `json:"role"`
	Rights
	Hash    string `json:"hash"` // SHA-256 of the secret, 64 hexadecimal digits
	Expires Time   `json:"expires_ms,omitempty"`
	Who     string `json:"who,omitempty"` // made it
	At      Time   `json:"at_ms"`
	// Used is when and from where it last let somebody in, nil for never; up to
	// a minute late after a change of leader.
	Used *TokenUse `json:"used,omitempty"`
	// Nodes are the connected nodes that reach the keepers with it, at most NamesMax. Only the list of tokens has them.
	Nodes []string `json:"nodes,omitempty"`
}

// TokensHash tells lists of tokens apart by what nodes hold of them.
func TokensHash(tokens []Token) string {
	b, _ := json.Marshal(tokens) // texts and numbers always encode
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:12])
}

// FormatTokens writes tokens as files hold them: one JSON object a line.
func FormatTokens(tokens []Token) (text []byte) {
	for i := range tokens {
		line, _ := json.Marshal(&tokens[i]) // texts and numbers always encode
		text = append(append(text, line...), '\n')
	}
	return text
}

// ParseTokens reads such a file. Empty lines and those that begin with # are for
// people. The error names the line.
func ParseTokens(text []byte) (tokens []Token, err error) {
	names, hashes, number := map[string]bool{}, map[string]bool{}, 0
	for line := range bytes.Lines(text) {
		number++
		if line = bytes.TrimSpace(line); len(line) == 0 || line[0] == '#' {
			continue
		}
		var t Token
		d := json.NewDecoder(bytes.NewReader(line))
		d.DisallowUnknownFields()
		err := d.Decode(&t)
		switch {
		case err != nil || d.More():
			err = errors.New("not a valid token entry")
		case t.Name == "" || names[t.Name]:
			err = fmt.Errorf("the token name %.80q is empty or already in use", t.Name)
		case !t.Role.Known():
			err = fmt.Errorf("unknown role %.40q", t.Role)
		case len(t.Hash) != 64 || strings.Trim(t.Hash, "0123456789abcdef") != "" || hashes[t.Hash]:
			err = errors.New("the hash is not a hexadecimal SHA-256, or belongs to another token")
		default:
			err = t.Check(t.Role)
		}
		if err != nil {
			return nil, fmt.Errorf("line %d: %w: add lines with pushctl keeper tokens add NAME --role ROLE --to FILE", number, err)
		}
		names[t.Name], hashes[t.Hash] = true, true
		tokens = append(tokens, t)
	}
	return tokens, nil
}

// TokenSet makes or removes a token. Replacing one is removing it first.
type TokenSet struct {
	Name string `json:"name"`
	Role Role   `json:"role,omitempty"`
	Rights
	Hash    string `json:"hash,omitempty"`
	Expires Time   `json:"expires_ms,omitempty"`
	Remove  bool   `json:"remove,omitempty"`
}

// TokenUse is when and from where a token was used.
type TokenUse struct {
	At   Time   `json:"at_ms"`
	From string `json:"from"`
}

// TokenUses are the last uses of tokens, by name.
type TokenUses struct {
	Tokens map[string]TokenUse `json:"tokens"`
}

// Add takes over a use that is later than what is known.
func (u *TokenUses) Add(token string, use TokenUse) {
	if u.Tokens == nil {
		u.Tokens = map[string]TokenUse{}
	}
	if use.At > u.Tokens[token].At {
		u.Tokens[token] = use
	}
}

// HashToken is what keepers keep of a token's secret.
func HashToken(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:])
}

// BearerOf returns the secret in an Authorization header, with or without the scheme. The scheme
// is not case-sensitive (RFC 9110 section 11.1).
func BearerOf(h http.Header) string {
	value := h.Get("Authorization")
	if scheme, secret, ok := strings.Cut(value, " "); ok && strings.EqualFold(scheme, "Bearer") {
		return strings.TrimSpace(secret)
	}
	return value
}
