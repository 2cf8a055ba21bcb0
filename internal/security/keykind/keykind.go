// Package keykind names the type and size of a key, which decide the cost of its signatures.
package keykind

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"fmt"
	"strconv"
	"strings"
)

// Secret is the kind of a shared secret. The other kinds are RSA-BITS, P-256, P-384, P-521 and Ed25519.
const Secret = "secret"

// Of returns the kind of a public key or a shared secret, or "".
func Of(key any) string {
	switch k := key.(type) {
	case []byte:
		return Secret
	case *rsa.PublicKey:
		return "RSA-" + strconv.Itoa(k.N.BitLen())
	case *ecdsa.PublicKey:
		return k.Params().Name
	case ed25519.PublicKey:
		return "Ed25519"
	}
	return ""
}

// RSABits returns the size of an RSA key of 2,048 to 8,192 bits, and 0 for any other kind.
func RSABits(kind string) int {
	digits, isRSA := strings.CutPrefix(kind, "RSA-")
	bits, _ := strconv.Atoi(digits)
	if !isRSA || bits < 2048 || bits > 8192 {
		return 0
	}
	return bits
}

// Generate returns a new private key. An RSA key can take seconds.
func Generate(kind string) (crypto.Signer, error) {
	if bits := RSABits(kind); bits > 0 {
		return rsa.GenerateKey(rand.Reader, bits)
	}
	for _, curve := range []elliptic.Curve{elliptic.P256(), elliptic.P384(), elliptic.P521()} {
		if curve.Params().Name == kind {
			return ecdsa.GenerateKey(curve, rand.Reader)
		}
	}
	if kind != "Ed25519" {
		return nil, fmt.Errorf("unknown kind of key %.20q", kind)
	}
	_, key, err := ed25519.GenerateKey(rand.Reader)
	return key, err
}
