package auth

import (
	"bytes"
	"crypto/rsa"
	"math/big"
	"strconv"
	"sync/atomic"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/internal/security/keykind"
)

// usage describes the valid tokens, so that a tee can make tokens that cost as much.
type usage struct {
	tokens, signatures atomic.Uint64
	bytes              atomic.Int64
	key                atomic.Pointer[Key]
}

// AddWork fills in the fields about tokens. v may be nil.
func (v *JWT) AddWork(w *teewire.Work) {
	if v == nil {
		return
	}
	w.Tokens = v.usage.tokens.Load()
	w.Signatures = v.usage.signatures.Load()
	w.TokenBytes = int(v.usage.bytes.Load())
	if k := v.usage.key.Load(); k != nil {
		w.TokenKey = keykind.Of(k.of)
	}
}

// ForOpenShadow returns the verifier with which a shadow without authentication does the work of production's logins.
func ForOpenShadow() *JWT {
	v, _ := NewJWT(JWTOptions{Shadow: true}) // fails only for a URL or mapped claims
	v.UseSecret([]Key{{algs: []string{"HS256"}, of: []byte(teewire.OpenSecret)}})
	return v
}

// specimen is a public key with a signature. An RSA signature costs 30 times as much to make as to verify, so a tee
// could not sign tokens as fast as a shadow admits them. It signs with a secret instead, and the shadow also verifies
// a specimen of production's kind of key.
type specimen struct {
	key       Key
	signature []byte
}

const specimenText = "specimen"

// verifySpecimen ignores an unknown kind.
func (v *JWT) verifySpecimen(kind string) {
	if bits := keykind.RSABits(kind); bits > 0 {
		kind = "RSA-" + strconv.Itoa((bits+1023)&^1023) // limits the number of specimens
	}
	found, ok := v.specimens.Load(kind)
	if !ok {
		s, err := newSpecimen(kind)
		if err != nil {
			return
		}
		found, _ = v.specimens.LoadOrStore(kind, s)
	}
	s := found.(*specimen)
	s.key.signed(s.key.Algorithm(), specimenText, s.signature)
	v.usage.signatures.Add(1)
}

func newSpecimen(kind string) (*specimen, error) {
	if bits := keykind.RSABits(kind); bits > 0 {
		// Finding primes would block an event loop. A wrong signature for any odd modulus costs the same as a right one.
		modulus := new(big.Int).SetBytes(bytes.Repeat([]byte{0xc5}, bits/8))
		key, err := newKey("", &rsa.PublicKey{N: modulus, E: 65537})
		return &specimen{key, bytes.Repeat([]byte{0x5a}, bits/8)}, err
	}
	private, err := keykind.Generate(kind)
	if err != nil {
		return nil, err
	}
	key, err := newKey("", private.Public())
	if err != nil {
		return nil, err
	}
	signature, err := jwt.GetSigningMethod(key.Algorithm()).Sign(specimenText, private)
	return &specimen{key, signature}, err
}
