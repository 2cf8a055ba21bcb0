package app

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/text/hostname"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
)

// certificateMax is longer than the keepers try to obtain one certificate.
const certificateMax = 5 * time.Minute

// IssuerFlags are the flags that ReadIssuer reads. otherwise names the default of the directory.
func IssuerFlags(otherwise string) []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "acme-email", Usage: "give the CA `ADDRESS` as your contact"},
		&cli.StringFlag{Name: "acme-directory", Usage: "order the certificate from the ACME server at `URL` (default: " + otherwise + ")"},
		&cli.StringFlag{Name: "acme-ca", Usage: "verify the ACME server with the CA certificates in `FILE` (default: the system's)"},
		&cli.StringFlag{Name: "acme-eab-key-id", Usage: "bind the ACME account to your account `ID` at the CA (external account binding)"},
		&cli.StringFlag{Name: "acme-eab-key", Usage: "read the HMAC key of that binding from `FILE`"},
	}
}

// ReadIssuer returns the values of IssuerFlags.
func ReadIssuer(c *cli.Context) (keeperapi.Issuer, error) {
	issuer := keeperapi.Issuer{Directory: c.String("acme-directory"), Email: c.String("acme-email"), EABKeyID: c.String("acme-eab-key-id")}
	if c.IsSet("acme-directory") && issuer.Directory == "" {
		return issuer, Usagef("--acme-directory is empty: give the https:// URL of the ACME server's directory")
	}
	if c.IsSet("acme-ca") {
		roots, err := textfile.Read(c.String("acme-ca"))
		if err != nil {
			return issuer, Usagef("--acme-ca: %w", err)
		}
		issuer.CA = string(roots)
	}
	if c.IsSet("acme-eab-key") {
		key, err := textfile.Read(c.String("acme-eab-key"))
		if err != nil { // its text could show a key that was given in place of the file
			return issuer, Usagef("--acme-eab-key: cannot read the file: give the name of a text file that contains the key")
		}
		issuer.EABKey = strings.TrimSpace(string(key))
	}
	return issuer, nil
}

// CanonicalHost returns a DNS name or an IP address as certificates spell it.
func CanonicalHost(name string) string {
	return strings.TrimSuffix(strings.ToLower(hostname.ToASCII(name)), ".")
}

// DomainNames returns the names in lists that are separated by commas.
func DomainNames(lists ...string) (names []string) {
	for _, name := range SplitList(strings.Join(lists, ",")) {
		names = append(names, CanonicalHost(name))
	}
	return names
}

// EditDomains is ChangeDomains for keepers that may still be waiting for their first node.
func (f *Fleet) EditDomains(ctx context.Context, r keeperapi.DomainsRequest) (*keeperapi.DomainsAnswer, error) {
	return AskWithNode(ctx, f, func() (*keeperapi.DomainsAnswer, error) { return f.ChangeDomains(ctx, r) })
}

// OrderError says why the keepers have not obtained a certificate.
type OrderError struct{ Reason string }

func (e *OrderError) Error() string { return "cannot obtain a certificate for " + e.Reason }

// AwaitCertificates waits until no order for some domains, or for all without names, is due. A failed order is an *OrderError.
func (f *Fleet) AwaitCertificates(ctx context.Context, names ...string) (*keeperapi.ACMEStatus, error) {
	progress := Progress{Options: f.Options}
	for end := time.Now().Add(certificateMax); time.Now().Before(end); {
		s, err := f.Status(ctx)
		if err != nil {
			return nil, err
		}
		done, err := ordersOf(s.ACME, names)
		if done {
			return s.ACME, err
		}
		progress.Tell("waiting for the certificate")
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(200 * time.Millisecond):
		}
	}
	return nil, errors.New("the keepers have not obtained a certificate yet: see pushctl domain list and the log of the leading keeper")
}

func ordersOf(s *keeperapi.ACMEStatus, names []string) (done bool, err error) {
	if s == nil { // an election is in progress
		return false, nil
	}
	if len(names) == 0 {
		names = s.Domains
	}
	var failures []string
	for _, n := range DomainsOf(s) {
		switch {
		case !slices.Contains(names, n.Name):
		case n.Busy, n.Error == "" && n.Expires == 0:
			return false, nil
		case n.Error != "":
			failures = append(failures, n.Name+": "+n.Error)
		}
	}
	if len(failures) > 0 {
		return true, &OrderError{strings.Join(failures, "; and for ")}
	}
	for _, name := range names {
		if !slices.Contains(s.Domains, name) {
			return true, fmt.Errorf("another command has removed %s: see pushctl config history acme", name)
		}
	}
	return true, nil
}

// DomainsOf returns the state of each name.
func DomainsOf(s *keeperapi.ACMEStatus) []keeperapi.DomainStatus {
	if s == nil {
		return nil
	}
	return s.Names
}
