package acme

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/tlsfile"
)

// covering returns the first certificate of a bundle that is valid for all domains, or nil.
func covering(bundle []byte, domains []string) *x509.Certificate {
	pairs, _ := tlsfile.ParseBundle(bundle) // an unset item has none
	for _, pair := range pairs {
		if !slices.ContainsFunc(domains, func(name string) bool { return pair.Leaf.VerifyHostname(name) != nil }) {
			return pair.Leaf
		}
	}
	return nil
}

// others returns the certificates of a bundle that must stay beside a new one, because they serve other names.
func others(bundle []byte, domains []string, now time.Time) []tls.Certificate {
	pairs, _ := tlsfile.ParseBundle(bundle)
	return slices.DeleteFunc(pairs, func(pair tls.Certificate) bool {
		otherName := slices.ContainsFunc(pair.Leaf.DNSNames, func(name string) bool { return !slices.Contains(domains, name) })
		return now.After(pair.Leaf.NotAfter) || !otherName && len(pair.Leaf.IPAddresses) == 0
	})
}

func encodeBundle(pairs []tls.Certificate) (bundle []byte, err error) {
	add := func(kind string, der []byte) {
		block := pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
		if !bytes.Contains(bundle, block) { // pairs can share a key or an issuer
			bundle = append(bundle, block...)
		}
	}
	for _, pair := range pairs {
		key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
		if err != nil {
			return nil, err
		}
		for _, der := range pair.Certificate {
			add("CERTIFICATE", der)
		}
		add("PRIVATE KEY", key)
	}
	return bundle, nil
}
