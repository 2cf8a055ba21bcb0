package auth

import (
	"errors"

	"github.com/pushfleet/pushfleet/internal/textfile"
)

// KeySet holds keys that the keepers distribute. The zero value is no set.
type KeySet struct{ keys []key }

// ParseKeySet reads a JSON Web Key Set, or public keys in PEM.
func ParseKeySet(text []byte) (KeySet, error) {
	keys, err := parseKeys(text)
	return KeySet{keys}, err
}

// ParseSharedSecret reads the secret of HS256 tokens. It accepts an ambiguous file, because release 0.3.0 may have stored one.
func ParseSharedSecret(text []byte) (KeySet, error) {
	keys, err := parseSecret(text)
	if errors.Is(err, textfile.ErrAmbiguous) {
		keys, err = secretKeys(text)
	}
	return KeySet{keys}, err
}

// Replace uses set instead of the configured key set and public keys, and secret instead of the
// configured shared secret. A zero KeySet brings the configured keys back.
func (v *JWT) Replace(set, secret KeySet) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.givenSet, v.givenSecret = set.keys, secret.keys
	v.setReplaced.Store(set.keys != nil)
	v.use()
}

// SecretReplaced reports whether the configured shared secret is out of use.
func (v *JWT) SecretReplaced() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.givenSecret != nil
}

// replaced needs v.mu.
func (v *JWT) replaced(s *source) bool {
	if s.name == v.HS256SecretFile {
		return v.givenSecret != nil
	}
	return v.givenSet != nil
}
