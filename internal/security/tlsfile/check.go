package tlsfile

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

var errUsage = errors.New("is not a server certificate: provide a certificate with the extended key usage serverAuth")

// CheckServing returns why a server should not begin to use these certificates for these host names.
func CheckServing(pairs []tls.Certificate, hosts []string, now time.Time) error {
	for _, p := range pairs {
		if err := checkDates(p.Leaf, now); err != nil {
			return err
		}
	}
	return cmp.Or(checkUsage(pairs), checkHosts(pairs, hosts))
}

// CheckReplacement is CheckServing, but tolerates the faults that the certificates in use have too.
// Anything may replace certificates of which none is valid.
func CheckReplacement(inUse, next []tls.Certificate, hosts []string, now time.Time) error {
	valid := func(p tls.Certificate) bool { return checkDates(p.Leaf, now) == nil }
	if !slices.ContainsFunc(inUse, valid) {
		return nil
	}
	for _, p := range next {
		unchanged := slices.ContainsFunc(inUse, func(old tls.Certificate) bool { return old.Leaf.Equal(p.Leaf) })
		tolerated := unchanged && slices.ContainsFunc(next, valid)
		if err := checkDates(p.Leaf, now); err != nil && !tolerated {
			return err
		}
	}
	if err := checkUsage(next); err != nil && checkUsage(inUse) == nil {
		return err
	}
	if checkHosts(inUse, hosts) != nil {
		return nil
	}
	return checkHosts(next, hosts)
}

// CheckRoots refuses a PEM text of CA certificates that is damaged or has no valid certificate.
func CheckRoots(text []byte, now time.Time) error {
	all, err := ParseCertificates(text)
	if err != nil {
		return fmt.Errorf("the CA file %w", err)
	}
	if slices.ContainsFunc(all, func(c *x509.Certificate) bool { return checkDates(c, now) == nil }) {
		return nil
	}
	return checkDates(all[0], now)
}

// CheckRootsReplacement is CheckRoots, unless the text in use fails that check too.
func CheckRootsReplacement(inUse, next []byte, now time.Time) error {
	if CheckRoots(inUse, now) != nil {
		return nil
	}
	return CheckRoots(next, now)
}

func checkDates(c *x509.Certificate, now time.Time) error {
	switch {
	case now.After(c.NotAfter):
		return fmt.Errorf("the certificate %s expired at %s: provide a valid certificate", nameOf(c), c.NotAfter.UTC().Format(time.RFC3339))
	case now.Before(c.NotBefore):
		return fmt.Errorf("the certificate %s is not valid before %s: wait, or check the clock", nameOf(c), c.NotBefore.UTC().Format(time.RFC3339))
	}
	return nil
}

func checkUsage(pairs []tls.Certificate) error {
	for _, p := range pairs {
		usage := p.Leaf.ExtKeyUsage
		if len(usage) > 0 && !slices.Contains(usage, x509.ExtKeyUsageServerAuth) && !slices.Contains(usage, x509.ExtKeyUsageAny) {
			return fmt.Errorf("the certificate %s %w", nameOf(p.Leaf), errUsage)
		}
	}
	return nil
}

func checkHosts(pairs []tls.Certificate, hosts []string) error {
	for _, host := range hosts {
		if !Covers(pairs, host) {
			return fmt.Errorf("no certificate is valid for %s, which the node advertises to clients: add one, or change --advertise", host)
		}
	}
	return nil
}

func nameOf(c *x509.Certificate) string {
	return cmp.Or(c.Subject.String(), strings.Join(c.DNSNames, " "))
}

// Covers reports whether one of the certificates is for a host name or address.
func Covers(pairs []tls.Certificate, host string) bool {
	return slices.ContainsFunc(pairs, func(p tls.Certificate) bool { return p.Leaf.VerifyHostname(host) == nil })
}

// Names returns the host names and addresses of a certificate.
func Names(c *x509.Certificate) []string {
	names := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	return names
}

// DroppedNames returns the sorted names and addresses that only the earlier certificates cover.
func DroppedNames(before, after []tls.Certificate) (names []string) {
	for _, p := range before {
		names = append(names, Names(p.Leaf)...)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return Covers(after, name) })
	slices.Sort(names)
	return slices.Compact(names)
}
