package pki

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// CheckTime returns why the first certificate of a PEM text is not valid at now. The error follows the
// certificate's name in a sentence.
func CheckTime(text string, now time.Time) error {
	certs, err := Parse(text)
	switch {
	case err != nil:
		return fmt.Errorf("cannot be read: %w", err)
	case now.Before(certs[0].NotBefore):
		return fmt.Errorf("is not valid before %s", certs[0].NotBefore.Format(time.RFC3339))
	case now.After(certs[0].NotAfter):
		return fmt.Errorf("expired at %s", certs[0].NotAfter.Format(time.RFC3339))
	}
	return nil
}

// Issuers returns the certificates above an imported intermediate CA. Node.js and Python accept only a chain
// that ends in a self-signed certificate of their CA file.
func Issuers(ca keeperapi.CA) string {
	chain, err := Parse(ca.Chain)
	if err != nil || !ca.Imported {
		return ""
	}
	own, err := Parse(ca.Cert) // the chain may begin with a cross-signed copy
	if err != nil {
		return ""
	}
	var text strings.Builder
	for c := own[0]; c.CheckSignatureFrom(c) != nil; {
		i := slices.IndexFunc(chain, func(parent *x509.Certificate) bool { return c.CheckSignatureFrom(parent) == nil })
		if i < 0 {
			break
		}
		c = chain[i]
		chain = slices.Delete(chain, i, i+1)
		text.WriteString(encode("CERTIFICATE", c.Raw))
	}
	return text.String()
}
