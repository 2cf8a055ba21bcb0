package auth

import (
	"cmp"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/pushd/memory/keyed"
)

// A returning client usually presents the token that it had before, and a public-key signature costs as much as the rest
// of its login on the event loop. So the node remembers which tokens had a valid signature. It remembers nothing else:
// the claims, the expiry and the bans are checked at each login, and any change of the keys empties the memory.

const (
	// A generation ends after this time or this number of tokens. The last two generations are kept.
	generationAge    = 30 * time.Minute
	generationTokens = 1 << 20
)

// signatures is the tokens that one set of keys has signed, as hashes with a secret key. It is safe for concurrent use.
type signatures struct {
	secret keyed.Key

	mu              sync.Mutex
	keys            *[]Key
	current, before map[uint64]KeyID
	began           time.Time
}

// signer returns the key that add has recorded for a token and these very keys, or 0.
func (s *signatures) signer(keys *[]Key, token uint64) KeyID {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.keys != keys {
		return 0
	}
	return cmp.Or(s.current[token], s.before[token])
}

func (s *signatures) add(keys *[]Key, token uint64, key KeyID, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.keys != keys {
		s.keys, s.current = keys, nil
	}
	if s.current == nil || len(s.current) >= generationTokens || now.Sub(s.began) >= generationAge {
		s.before, s.current, s.began = s.current, map[uint64]KeyID{}, now
	}
	s.current[token] = key
}

// check is find, but skips the signature of a token that the same keys have accepted before.
func (v *JWT) check(keys *[]Key, t token) (key KeyID, known bool, _ error) {
	if !public(t.alg) { // a shared secret is as fast as the lookup
		return v.find(*keys, t)
	}
	hash := v.signatures.secret.Sum([]byte(t.whole))
	if key := v.signatures.signer(keys, hash); key != 0 {
		return key, true, nil
	}
	key, known, err := v.find(*keys, t)
	if err == nil {
		v.signatures.add(keys, hash, key, v.Now())
		v.usage.signatures.Add(1)
	}
	return key, known, err
}
