package app

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"time"
)

// secureCause says what to do about TLS that does not come about, "" for any other
// error.
func secureCause(err error) string {
	if h, ok := errors.AsType[x509.HostnameError](err); ok {
		return fmt.Sprintf("its certificate is for %.200s, not for %s: use a name in the certificate (a node announces its name with pushfleetd --api-advertise), or issue a certificate for this name",
			List(CertificateNames(h.Certificate), "and"), h.Host)
	}
	if c, ok := errors.AsType[x509.CertificateInvalidError](err); ok && c.Reason == x509.Expired {
		begins, ends := c.Cert.NotBefore.Local().Format(time.DateTime), c.Cert.NotAfter.Local().Format(time.DateTime)
		return fmt.Sprintf("its certificate is valid from %s to %s, but this machine's clock says %s: correct the clock, or renew the certificate",
			begins, ends, time.Now().Format(time.DateTime))
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return "certificate signed by unknown authority: give the fleet's CA with pushctl --keeper-ca FILE, or keeper_ca in the context; on a joined host or after a restore or recovery, join again as an operator"
	}
	_, record := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case record || strings.Contains(err.Error(), "HTTP response to HTTPS client"):
		return "the server does not use TLS: give it a certificate, or use http:// if it is safe to send the token unencrypted"
	case strings.Contains(err.Error(), "HTTP request to an HTTPS server"):
		return "the server uses TLS: put https:// before its address"
	}
	return ""
}

// CertificateNames are whom a certificate is for.
func CertificateNames(c *x509.Certificate) []string {
	all := c.DNSNames
	for _, ip := range c.IPAddresses {
		all = append(all, ip.String())
	}
	if len(all) == 0 {
		return []string{"nobody"}
	}
	return all
}
