package auth

import (
	"cmp"
	"crypto/x509"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// Certificates is the Verifier of a node that knows clients by their TLS
// certificates only.
type Certificates struct{}

// Verify implements Verifier: no token is good.
func (Certificates) Verify(string, time.Duration) (Identity, error) {
	return Identity{}, refuse(CodeCertificate, "no certificate: connect over TLS with a client certificate from a CA that this node trusts")
}

// Certified is the identity of a client with a certificate, whose signature has
// been verified: its common name, else the first email address, URI or DNS name.
func Certified(c *x509.Certificate) (Identity, error) {
	name := c.Subject.CommonName
	for _, names := range [][]string{c.EmailAddresses, uris(c), c.DNSNames} {
		if len(names) > 0 {
			name = cmp.Or(name, names[0])
		}
	}
	if !push.GoodName(name, push.UserIDMax) {
		return Identity{}, refuse(CodeCertificate, "the certificate does not name a valid user: give it a common name")
	}
	if push.LooksLikePattern(name) {
		return Identity{}, refuse(CodeCertificate, "the certificate's user "+push.NoPattern)
	}
	if isReserved(name) {
		return Identity{}, refuse(CodeCertificate, "the certificate's user "+whyReserved)
	}
	return Identity{Users: []string{name}, Expires: c.NotAfter, Credential: IssuedNow()}, nil
}

func uris(c *x509.Certificate) (all []string) {
	for _, u := range c.URIs {
		all = append(all, u.String())
	}
	return all
}
