package selfprobe

import (
	"crypto/sha256"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
)

const grantsMax = 256

// Grants holds the secrets of the latest runs of pushctl check. The zero value is ready to use.
type Grants struct {
	mu   sync.Mutex
	list []grant // oldest first
}

type grant struct {
	hash    [sha256.Size]byte
	expires time.Time
}

// Add accepts the tokens of a secret for pushdapi.CheckLifetime. If there are too many, the oldest ends early.
func (g *Grants) Add(secret string) error {
	if len(secret) < 26 || strings.Contains(secret, ".") {
		return errors.New("the secret must have at least 26 random characters and no dot")
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.list) == grantsMax {
		g.list = g.list[1:]
	}
	g.list = append(g.list, grant{sha256.Sum256([]byte(secret)), time.Now().Add(pushdapi.CheckLifetime)})
	return nil
}

// expiry returns when a token ends, and whether it is the valid token of a check.
func (g *Grants) expiry(token string) (time.Time, bool) {
	rest, ok := strings.CutPrefix(token, pushdapi.CheckTokenPrefix)
	if !ok {
		return time.Time{}, false
	}
	secret, _, _ := strings.Cut(rest, ".")
	hash := sha256.Sum256([]byte(secret))
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, known := range g.list {
		if known.hash == hash && time.Now().Before(known.expires) {
			return known.expires, true
		}
	}
	return time.Time{}, false
}

// Verifier accepts the tokens of checks, and passes all other tokens to next.
func (g *Grants) Verifier(next auth.Verifier) auth.Verifier { return grantVerifier{g, next} }

type grantVerifier struct {
	grants *Grants
	next   auth.Verifier
}

// Verify implements auth.Verifier.
func (v grantVerifier) Verify(token string, waited time.Duration) (auth.Identity, error) {
	expires, ok := v.grants.expiry(token)
	if !ok {
		return v.next.Verify(token, waited)
	}
	// Empty lists forbid all groups, whereas nil would leave that to the node's settings.
	return auth.Identity{Users: []string{pushdapi.CheckUser(token)}, Binds: []string{}, Publishes: []string{}, Expires: expires}, nil
}
