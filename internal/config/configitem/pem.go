package configitem

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
)

func describeCertificates(content []byte) (lines []Line, err error) {
	pairs, err := tlsfile.ParseBundle(content)
	for _, p := range pairs {
		text := fmt.Sprintf("%s, with its key and a chain of %d", certificateText(p.Leaf), len(p.Certificate))
		lines = append(lines, Line{text, string(bytes.Join(p.Certificate, nil))})
	}
	return lines, err
}

// DroppedNames returns the names and addresses that one version of the item Certificates covers, and the next does not.
func DroppedNames(before, after []byte) []string {
	old, _ := tlsfile.ParseBundle(before) // Describe reports damaged documents
	next, _ := tlsfile.ParseBundle(after)
	return tlsfile.DroppedNames(old, next)
}

func describeCA(content []byte) (lines []Line, err error) {
	if bytes.Contains(content, []byte("PRIVATE KEY")) {
		return nil, errors.New("the document contains a private key, which nodes do not need: provide only the CA certificates")
	}
	all, err := tlsfile.ParseCertificates(content)
	if err != nil {
		return nil, fmt.Errorf("the document %w", err)
	}
	for _, c := range all {
		lines = append(lines, Line{Text: certificateText(c)})
	}
	return lines, nil
}

func certificateText(c *x509.Certificate) string {
	return fmt.Sprintf("%s: %s, issued by %s, expires %s, SHA-256 %s", cmp.Or(strings.Join(tlsfile.Names(c), " "), c.Subject.String()),
		c.PublicKeyAlgorithm, c.Issuer, c.NotAfter.UTC().Format(time.RFC3339), fingerprint(c.Raw))
}

// fingerprint is only for public data.
func fingerprint(der []byte) string {
	sum := sha256.Sum256(der)
	return fmt.Sprintf("%x", sum[:8])
}

var errPrivateTokenKey = errors.New("the document contains a private key: keep it with the token issuer, and provide the public key")

func describeTokenKeys(content []byte) (lines []Line, err error) {
	if bytes.Contains(content, []byte("PRIVATE KEY")) {
		return nil, errPrivateTokenKey
	}
	if bytes.HasPrefix(bytes.TrimSpace(content), []byte("{")) {
		return describeKeySet(content)
	}
	for b, rest := pem.Decode(content); b != nil; b, rest = pem.Decode(rest) {
		lines = append(lines, Line{Text: strings.ToLower(b.Type) + ", SHA-256 " + fingerprint(b.Bytes)})
	}
	if len(lines) == 0 {
		return nil, errors.New("the document contains no key: provide a JSON Web Key Set or public keys in PEM, or set a shared secret as " + TokenSecret)
	}
	return lines, nil
}

func describeKeySet(content []byte) (lines []Line, err error) {
	var certificates map[string]string
	if json.Unmarshal(content, &certificates) == nil && bytes.Contains(content, []byte("-----BEGIN")) {
		for _, id := range slices.Sorted(maps.Keys(certificates)) {
			lines = append(lines, Line{fmt.Sprintf("kid %q: certificate", id), certificates[id]})
		}
		return lines, nil
	}
	var set struct{ Keys []map[string]any }
	if json.Unmarshal(content, &set) != nil || len(set.Keys) == 0 {
		return nil, errors.New(`the document is not a JSON Web Key Set with at least one key: expected {"keys": [...]}`)
	}
	for _, k := range set.Keys {
		if k["d"] != nil {
			return nil, errPrivateTokenKey
		}
		member := func(name string) string { s, _ := k[name].(string); return s }
		kind := strings.Fields(member("kty") + " " + member("crv") + " " + member("alg"))
		lines = append(lines, Line{fmt.Sprintf("kid %q: %s", member("kid"), strings.Join(kind, " ")), fmt.Sprint(k)})
	}
	return lines, nil
}
