package pki

import (
	"crypto/x509"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// generatedPrefix begins the common name of a CA from NewCA.
const generatedPrefix = "pushfleet CA "

// Succeed returns next as the successor of previous: bridged, and with the retired CAs. An operator's own CA has
// none, because a restore can be given that CA again.
func Succeed(previous, next keeperapi.CA, now time.Time) keeperapi.CA {
	next = Bridge(previous, next, now)
	if next.Imported {
		return next
	}
	retired, _ := Parse(previous.Cert + Issuers(previous) + previous.Retired) // these were parsed when they were made
	retired = slices.DeleteFunc(retired, func(c *x509.Certificate) bool { return now.After(c.NotAfter) })
	for _, c := range retired[:min(len(retired), chainMax-1)] {
		next.Retired += encode("CERTIFICATE", c.Raw)
	}
	return next
}

// Lineage returns the CAs by which a host recognizes its fleet across rotations and restores: its roots, and the
// generated CAs in its chain. Other fleets may share the rest of the chain.
func Lineage(roots, chain string) []*x509.Certificate {
	current, _ := Parse(roots)
	earlier, _ := Parse(chain)
	return append(current, slices.DeleteFunc(earlier, func(c *x509.Certificate) bool {
		return !c.IsCA || !strings.HasPrefix(c.Subject.CommonName, generatedPrefix)
	})...)
}

// ShareKey reports whether two lists have a certificate for the same key.
func ShareKey(a, b []*x509.Certificate) bool {
	return slices.ContainsFunc(a, func(c *x509.Certificate) bool {
		return slices.ContainsFunc(b, func(other *x509.Certificate) bool { return Pin(other) == Pin(c) })
	})
}
