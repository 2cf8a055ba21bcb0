package tlsfile

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"slices"
)

// CheckIntermediates refuses a certificate that comes alone, although its issuer is known to be an intermediate CA.
// Any other issuer may be a private root, which clients have.
func CheckIntermediates(inUse, next []tls.Certificate) error {
	for _, p := range next {
		issuedIt := func(old tls.Certificate) bool { return hasIntermediate(old, p.Leaf.RawIssuer) }
		if len(p.Certificate) == 1 && (isPublic(p.Leaf) || slices.ContainsFunc(inUse, issuedIt)) {
			return fmt.Errorf("the certificate %s lacks its intermediate certificate %s, so clients would reject it: provide the full chain (fullchain.pem)", nameOf(p.Leaf), p.Leaf.Issuer)
		}
	}
	return nil
}

// isPublic looks for Certificate Transparency timestamps. Public CAs add them, and never issue from their roots.
func isPublic(c *x509.Certificate) bool {
	return slices.ContainsFunc(c.Extensions, func(e pkix.Extension) bool { return e.Id.String() == "1.3.6.1.4.1.11129.2.4.2" })
}

func hasIntermediate(p tls.Certificate, subject []byte) bool {
	return len(p.Certificate) > 1 && slices.ContainsFunc(p.Certificate[1:], func(der []byte) bool {
		c, err := x509.ParseCertificate(der)
		return err == nil && bytes.Equal(c.RawSubject, subject) && !bytes.Equal(c.RawIssuer, subject)
	})
}
