package auth

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strings"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/text/textfile"
)

const (
	secretMin  = 32   // bytes, RFC 7518 section 3.2: a key as long as the hash
	rsaBitsMin = 2048 // RFC 7518 section 3.3
	keysMax    = 100  // of one set
	triedMax   = 16   // keys that a token without kid is held against; also of a PEM file, whose keys have none
)

// Key verifies tokens of the algorithms that fit its type, or of the one that its source names.
type Key struct {
	id   string   // kid; "" = it fits every token
	algs []string // the usual one first
	of   any      // []byte, *rsa.PublicKey, *ecdsa.PublicKey or ed25519.PublicKey

	fingerprint KeyID // set when the key is put in force
}

// KeyID identifies a key by its content, whatever its kid or source. It is the same in every process, and never 0.
type KeyID uint64

func fingerprintOf(key any) KeyID {
	content, isSecret := key.([]byte)
	if isSecret {
		content = bytes.TrimSpace(content)
	} else {
		content, _ = x509.MarshalPKIXPublicKey(key) // newKey has checked the type
	}
	sum := sha256.Sum256(content)
	return KeyID(max(1, binary.BigEndian.Uint64(sum[:])))
}

var (
	rsaAlgs   = []string{"RS256", "RS384", "RS512", "PS256", "PS384", "PS512"}
	curveAlgs = map[string]string{"P-256": "ES256", "P-384": "ES384", "P-521": "ES512"}
	curves    = map[string]elliptic.Curve{"P-256": elliptic.P256(), "P-384": elliptic.P384(), "P-521": elliptic.P521()}
)

// newKey takes what crypto/x509 returns, or a secret.
func newKey(id string, of any) (Key, error) {
	switch k := of.(type) {
	case []byte:
		if len(k) < secretMin {
			return Key{}, fmt.Errorf("the secret has %d bytes, but at least %d are needed: create one with openssl rand -hex 32", len(k), secretMin)
		}
		return Key{id: id, algs: []string{"HS256"}, of: k}, nil
	case *rsa.PublicKey:
		if k.N.BitLen() < rsaBitsMin {
			return Key{}, fmt.Errorf("the RSA key has %d bits, but at least %d are needed", k.N.BitLen(), rsaBitsMin)
		}
		return Key{id: id, algs: rsaAlgs, of: k}, nil
	case *ecdsa.PublicKey:
		alg, ok := curveAlgs[k.Params().Name]
		if !ok {
			return Key{}, fmt.Errorf("unsupported curve %s: use P-256, P-384 or P-521", k.Params().Name)
		}
		return Key{id: id, algs: []string{alg}, of: k}, nil
	case ed25519.PublicKey:
		return Key{id: id, algs: []string{"EdDSA"}, of: k}, nil
	}
	return Key{}, fmt.Errorf("a key of type %T cannot verify tokens", of)
}

// signed reports whether this key has signed a text with an algorithm, which must be one of its own.
func (k *Key) signed(alg, text string, signature []byte) bool {
	return jwt.GetSigningMethod(alg).Verify(text, signature, k.of) == nil
}

// ID returns the key's kid, or "".
func (k Key) ID() string { return k.id }

// Accepts reports whether the key verifies tokens that another key verifies.
func (k Key) Accepts(other Key) bool {
	if k.id != "" && other.id != "" && k.id != other.id || !slices.Contains(k.algs, other.algs[0]) {
		return false
	}
	if secret, ok := k.of.([]byte); ok {
		return bytes.Equal(bytes.TrimSpace(secret), bytes.TrimSpace(other.of.([]byte))) // the algorithm implies the type
	}
	return k.of.(interface{ Equal(crypto.PublicKey) bool }).Equal(other.of)
}

// Algorithm returns the usual algorithm of the key's tokens.
func (k Key) Algorithm() string { return k.algs[0] }

// ParseKeySet reads a JSON Web Key Set, or public keys in PEM.
func ParseKeySet(text []byte) ([]Key, error) { return decoded(text, parseKeys) }

// ParseEd25519 reads the first key of a PEM file.
func ParseEd25519(text []byte) ([]Key, error) { return decoded(text, parseFirst("EdDSA", "Ed25519")) }

// ParseRS256 reads the first key of a PEM file.
func ParseRS256(text []byte) ([]Key, error) { return decoded(text, parseFirst("RS256", "RSA")) }

// ParseSecret reads the shared secret of HS256 tokens. Blanks and a newline at its end may be part of it or not.
func ParseSecret(b []byte) ([]Key, error) {
	if _, err := textfile.SharedSecret(b); err != nil {
		return nil, err
	}
	return SecretKeys(b)
}

// SecretKeys returns the keys that issuers derive from a file: its line, its bytes, and its text without blanks around it.
// Unlike ParseSecret, it does not check that the file is meant as a secret.
func SecretKeys(b []byte) ([]Key, error) {
	text := textfile.DecodeSecret(b)
	line, err := newKey("", bytes.TrimRight(text, "\r\n"))
	if err != nil {
		return nil, err
	}
	keys := []Key{line, {algs: line.algs, of: b}}
	if trimmed, err := newKey("", bytes.TrimSpace(text)); err == nil {
		keys = append(keys, trimmed)
	}
	return keys, nil
}

// decoded applies textfile.Decode before a parser.
func decoded(b []byte, parse func([]byte) ([]Key, error)) ([]Key, error) {
	text, err := textfile.Decode(b)
	if err != nil {
		return nil, fmt.Errorf("the file %w", err)
	}
	return parse(text)
}

// parseFirst returns a parser for the first key of a PEM file, which must be of
// the algorithm.
func parseFirst(alg, kind string) func([]byte) ([]Key, error) {
	return func(b []byte) ([]Key, error) {
		k, _, err := nextPEM(b)
		if err == nil && k.algs[0] != alg {
			err = fmt.Errorf("the key has type %T, but an %s key is required", k.of, kind)
		}
		k.algs = []string{alg}
		return []Key{k}, err
	}
}

// parseKeys reads a JSON Web Key Set or one or more public keys in PEM.
func parseKeys(b []byte) (keys []Key, err error) {
	if bytes.HasPrefix(bytes.TrimSpace(b), []byte("{")) {
		return parseJWKS(b)
	}
	for rest := b; len(keys) == 0 || bytes.Contains(rest, []byte("-----BEGIN")); {
		var k Key
		if k, rest, err = nextPEM(rest); err != nil {
			return nil, fmt.Errorf("key %d: %w", len(keys)+1, err)
		}
		if keys = append(keys, k); len(keys) > triedMax {
			return nil, fmt.Errorf("there are more than %d keys, and each token would be checked against all of them: remove unused keys, or use a JSON Web Key Set", triedMax)
		}
	}
	return keys, nil
}

func nextPEM(b []byte) (k Key, rest []byte, err error) {
	block, rest := pem.Decode(b)
	if block == nil {
		return k, nil, errors.New("no PEM block in the file: export the public key with openssl pkey -in KEY -pubout")
	}
	var of any
	switch block.Type {
	case "PUBLIC KEY":
		of, err = x509.ParsePKIXPublicKey(block.Bytes)
	case "RSA PUBLIC KEY":
		of, err = x509.ParsePKCS1PublicKey(block.Bytes)
	case "CERTIFICATE":
		of, err = certifiedKey(block.Bytes)
	default:
		err = fmt.Errorf("the PEM block is a %s: export the public key with openssl pkey -in KEY -pubout", block.Type)
	}
	if err == nil {
		k, err = newKey("", of)
	}
	return k, rest, err
}

// certifiedKey returns the public key in a certificate. The certificate is only a container: the
// key is trusted because of its source, so issuer and dates are not checked.
func certifiedKey(der []byte) (any, error) {
	c, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, err
	}
	return c.PublicKey, nil
}

// parseCertificateMap reads a JSON object of PEM certificates by kid, as Firebase publishes it.
func parseCertificateMap(byID map[string]string) (keys []Key, err error) {
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		k, _, err := nextPEM([]byte(byID[id]))
		if err != nil {
			return nil, fmt.Errorf("kid %q: %w", id, err)
		}
		k.id = id
		keys = append(keys, k)
	}
	return keys, nil
}

// anyBase64 decodes both alphabets, with or without padding: providers publish all four forms.
func anyBase64(s string) ([]byte, error) {
	return raw64.DecodeString(strings.NewReplacer("+", "-", "/", "_").Replace(strings.TrimRight(s, "=")))
}

// jwk is a JSON Web Key, RFC 7517, with the members of RFC 7518 and 8037.
type jwk struct {
	Kty, Kid, Use, Alg, Crv string
	Ops                     []string `json:"key_ops"`
	X5c                     []string
	N, E, X, Y, K, D        string
}

// parseJWKS reads a JSON Web Key Set. Keys for other purposes may be in it and
// are left out, as RFC 7517 section 5 demands.
func parseJWKS(b []byte) (keys []Key, err error) {
	var byID map[string]string
	if bytes.Contains(b, []byte("-----BEGIN")) && json.Unmarshal(b, &byID) == nil && len(byID) > 0 && len(byID) <= keysMax {
		return parseCertificateMap(byID)
	}
	var set struct{ Keys []json.RawMessage }
	if err := json.Unmarshal(b, &set); err != nil {
		return nil, fmt.Errorf("not a JSON Web Key Set: %w", err)
	}
	if len(set.Keys) > keysMax {
		return nil, fmt.Errorf("there are more than %d keys: remove unused keys", keysMax)
	}
	problems := []error{errors.New("no key in the set can verify tokens")}
	for i, text := range set.Keys {
		var j jwk
		err := json.Unmarshal(text, &j)
		if err == nil {
			var k Key
			if k, err = j.key(); err == nil {
				keys = append(keys, k)
				continue
			}
		}
		problems = append(problems, fmt.Errorf("key %d (kid %q): %w", i+1, j.Kid, err))
	}
	if len(keys) == 0 {
		return nil, errors.Join(problems...)
	}
	return keys, nil
}

func (j *jwk) key() (k Key, err error) {
	if j.Use != "" && j.Use != "sig" || j.Ops != nil && !slices.Contains(j.Ops, "verify") {
		return k, errors.New("the key is not a signing key")
	}
	if j.D != "" {
		return k, errors.New("the key is a private key: keep it with the token issuer, and provide the public key")
	}
	number := func(s string) []byte {
		b, bad := anyBase64(s)
		if bad != nil || len(b) == 0 {
			err = errors.New("a key parameter is missing or not base64url-encoded")
		}
		return b
	}
	var of any
	switch kind := j.Kty + j.Crv; {
	case len(j.X5c) > 0 && j.N+j.X+j.K == "":
		if der := number(j.X5c[0]); err == nil {
			of, err = certifiedKey(der)
		}
	case kind == "RSA":
		e := new(big.Int).SetBytes(number(j.E))
		if of = (&rsa.PublicKey{N: new(big.Int).SetBytes(number(j.N)), E: int(e.Int64())}); e.BitLen() > 31 || e.Bit(0) == 0 {
			err = errors.New("the RSA exponent must be an odd number of at most 31 bits")
		}
	case j.Kty == "EC" && curves[j.Crv] != nil:
		x, y := number(j.X), number(j.Y)
		if err == nil {
			of, err = ecdsa.ParseUncompressedPublicKey(curves[j.Crv], slices.Concat([]byte{4}, x, y))
		}
	case kind == "OKPEd25519":
		x := number(j.X)
		if of = ed25519.PublicKey(x); len(x) != ed25519.PublicKeySize {
			err = errors.New("the parameter x has the wrong length for an Ed25519 key")
		}
	case kind == "oct":
		of = number(j.K)
	default:
		return k, fmt.Errorf("kty %q with crv %q is not supported: use RSA, EC P-256, P-384 or P-521, OKP Ed25519, or oct", j.Kty, j.Crv)
	}
	if err == nil {
		k, err = newKey(j.Kid, of)
	}
	if err == nil && j.Alg != "" {
		if !slices.Contains(k.algs, algorithm(j.Alg)) {
			return k, fmt.Errorf("alg %q does not match the algorithm for this kind of key, %s", j.Alg, strings.Join(k.algs, ", "))
		}
		k.algs = []string{algorithm(j.Alg)}
	}
	return k, err
}

// algorithm is the name that keys have: RFC 9864 gives EdDSA with Ed25519 a
// second one.
func algorithm(alg string) string {
	if alg == "Ed25519" {
		return "EdDSA"
	}
	return alg
}
