package drive

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/internal/security/keykind"
)

// Signer makes the tokens of mirrored clients.
type Signer struct {
	Secret           []byte // for HS256
	Audience, Issuer string
}

// tokenLasts is longer than any experiment.
const tokenLasts = 48 * time.Hour

// Login is the content of a token.
type Login struct {
	Users  []string // the subject, and the users that it may log in
	Groups []string
	Key    string // see teewire.KeyClaim; may be empty
	Bytes  int    // to which a shorter token is padded
}

// Sign returns a token.
func (s Signer) Sign(l Login) string {
	now := time.Now()
	claims := map[string]any{"sub": l.Users[0], "iat": now.Unix(), "exp": now.Add(tokenLasts).Unix(), "binds": []string{"*"}, "publishes": []string{"*"}} // as with --auth none
	for name, value := range map[string]string{"aud": s.Audience, "iss": s.Issuer, teewire.KeyClaim: l.Key} {
		if value != "" {
			claims[name] = value
		}
	}
	if len(l.Groups) > 0 {
		claims["groups"] = l.Groups
	}
	if len(l.Users) > 1 {
		claims["logins"] = l.Users[1:]
	}
	payload, _ := json.Marshal(claims)  // strings and numbers
	const framing, paddedMax = 81, 8000 // bytes: the header and the signature; below a node's limit
	missing := (min(l.Bytes, paddedMax)-framing)*3/4 - len(payload) - len(`,"pad":""`)
	if missing > 0 {
		payload = fmt.Appendf(payload[:len(payload)-1], `,"pad":"%s"}`, strings.Repeat("x", missing))
	}
	encode := base64.RawURLEncoding.EncodeToString
	text := encode([]byte(`{"alg":"HS256","typ":"JWT"}`)) + "." + encode(payload)
	signature, _ := jwt.SigningMethodHS256.Sign(text, s.Secret) // fails only for another type of key
	return text + "." + encode(signature)
}

// logins gives tokens the cost of production's tokens. Guarded by Driver.mu.
type logins struct {
	open          bool         // the shadow has no authentication, but verifies tokens of teewire.OpenSecret
	first, latest teewire.Work // of production
	owed          float64      // signatures
}

func (l *logins) observe(w teewire.Work) {
	if w.Known() {
		l.first = cmp.Or(l.first, w)
		l.latest = w
	}
}

// signedShare is the share of production's tokens that were not in its cache of signatures.
func (l *logins) signedShare() float64 {
	const enough = 20
	if recent := l.latest.Tokens - l.first.Tokens; recent >= enough {
		return float64(l.latest.Signatures-l.first.Signatures) / float64(recent)
	}
	return float64(l.latest.Signatures) / float64(max(l.latest.Tokens, 1))
}

// next describes a token. An unseen token is one that no cache would have.
func (l *logins) next(users, groups []string, unseen bool) Login {
	login := Login{Users: users, Groups: groups, Bytes: l.latest.TokenBytes}
	l.owed += l.signedShare()
	if (unseen || l.owed >= 1) && l.latest.TokenKey != keykind.Secret {
		login.Key = l.latest.TokenKey
	}
	l.owed -= math.Floor(l.owed)
	return login
}
