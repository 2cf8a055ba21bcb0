package tlsfile

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// bundleMax limits the certificates of a bundle, each of which is tried with each key.
const bundleMax = 100

// ParseBundle reads certificates, their chains and their private keys from one PEM text, in any order.
// The results are in the order of their certificates. Each key must have a certificate, and each
// certificate must have a key or be part of a chain.
func ParseBundle(text []byte) (pairs []tls.Certificate, err error) {
	all, err := ParseCertificates(text)
	if err == nil {
		err = checkKey(text)
	}
	if err != nil {
		return nil, fmt.Errorf("the document %w", err)
	}
	keys, _ := blocks(text) // checkKey has read them
	keys = slices.DeleteFunc(keys, func(b *pem.Block) bool { return !strings.HasSuffix(b.Type, "PRIVATE KEY") })
	if len(keys) == 0 {
		return nil, errors.New("the document has no private key: provide the key file too")
	}
	if max(len(all), len(keys)) > bundleMax {
		return nil, fmt.Errorf("the document has more than %d certificates or keys: remove some", bundleMax)
	}
	used := map[string]bool{}
	for i, key := range keys {
		found := withKey(all, key)
		if len(found) == 0 {
			return nil, fmt.Errorf("private key %d is unreadable or does not match any of the certificates: give each certificate with its own key", i+1)
		}
		for _, pair := range found {
			for _, der := range pair.Certificate {
				used[string(der)] = true
			}
		}
		pairs = append(pairs, found...)
	}
	if i := slices.IndexFunc(all, func(c *x509.Certificate) bool { return !used[string(c.Raw)] }); i >= 0 {
		return nil, fmt.Errorf("certificate %d (%s) has no private key and is not the issuer of any other certificate: add its key, or remove it", i+1, all[i].Subject)
	}
	slices.SortStableFunc(pairs, func(a, b tls.Certificate) int { return slices.Index(all, a.Leaf) - slices.Index(all, b.Leaf) })
	return pairs, nil
}

// withKey returns the certificates that belong to a key, each with its chain.
func withKey(all []*x509.Certificate, key *pem.Block) (pairs []tls.Certificate) {
	for _, leaf := range all {
		pair, err := tls.X509KeyPair(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: leaf.Raw}), pem.EncodeToMemory(key))
		if err == nil {
			pair.Leaf, pair.Certificate = leaf, order(leaf, issuers(leaf, all))
			pairs = append(pairs, pair)
		}
	}
	return pairs
}

// issuers returns the CA certificates on the paths from a leaf to its roots, each once.
func issuers(leaf *x509.Certificate, all []*x509.Certificate) []*x509.Certificate {
	path := []*x509.Certificate{leaf}
	for i := 0; i < len(path); i++ {
		for _, c := range all {
			if c.IsCA && bytes.Equal(c.RawSubject, path[i].RawIssuer) && !slices.ContainsFunc(path, c.Equal) {
				path = append(path, c)
			}
		}
	}
	return path[1:]
}
