// Package tlsfile makes TLS configurations from PEM files, and keys of session
// tickets from a secret. Those of servers are
// read again when they change, at the next handshake; connections that exist
// stay. While new files do not fit together or fail CheckReplacement, the old ones stay in use.
package tlsfile

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/security/certstate"
	"github.com/pushfleet/pushfleet/internal/system/osfile"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
)

// Files name PEM files; an empty CA means that nobody's certificate is asked
// for.
type Files struct {
	CA, Cert, Key string
	NoPair        bool     // the certificates come from elsewhere, so only CA is read
	Hosts         []string // names that new certificates must cover if the old ones did
	Client        bool     // the certificates are not used by a server
}

// Pair is a certificate and its key.
type Pair struct{ Cert, Key string }

func (f *Files) pairs() []Pair {
	if f.NoPair {
		return nil
	}
	return []Pair{{f.Cert, f.Key}}
}

// CheckReplacement applies the function of that name to certificates for the purpose of these files.
func (f Files) CheckReplacement(inUse, next []tls.Certificate) error {
	err := CheckReplacement(inUse, next, f.Hosts, time.Now())
	if f.Client && errors.Is(err, errUsage) {
		return nil
	}
	return err
}

// Source holds what was last read.
type Source struct {
	files Files
	log   *slog.Logger

	mu     sync.Mutex
	stamp  string // of the files when they were last tried
	tried  time.Time
	certs  []tls.Certificate
	roots  *x509.CertPool
	caText []byte // that roots was made from
	bad    error  // of the files as they are now
}

// Open reads the files for the first time; then they must be good.
func Open(f Files, log *slog.Logger) (*Source, error) {
	for _, p := range f.pairs() {
		if p.Cert == "" || p.Key == "" {
			return nil, errors.New("TLS needs a certificate and its key: provide both files")
		}
	}
	s := &Source{files: f, log: log}
	s.stamp = s.look()
	if err := s.read(); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *Source) look() string {
	names := []string{s.files.CA}
	for _, p := range s.files.pairs() {
		names = append(names, p.Cert, p.Key)
	}
	return stamp(names...)
}

// stamp describes files as they are now, by a stat of each.
func stamp(names ...string) (all string) {
	for _, name := range names {
		if name == "" {
			continue
		}
		if i, err := os.Stat(name); err == nil {
			all += fmt.Sprint(i.Size(), i.ModTime().UnixNano(), i.Mode(), identity(i), ";")
		}
	}
	return all
}

// identity tells a file from one that was renamed over it, and from itself before a chown.
func identity(i os.FileInfo) [3]uint64 {
	if st, ok := osfile.InodeOf(i); ok {
		return [3]uint64{st.Number, uint64(st.UID), uint64(st.GID)}
	}
	return [3]uint64{}
}

// retryEvery is how often refused files are read although they look unchanged: an ACL or a
// security label may have made them readable.
const retryEvery = 5 * time.Second

func (p Pair) load() (tls.Certificate, error) {
	cert, err := textfile.ReadRaw(p.Cert)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("certificate: %w", err)
	}
	key, err := textfile.ReadRaw(p.Key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("key: %w", err)
	}
	return ParsePair(p, cert, key)
}

func (s *Source) read() error {
	var roots *x509.CertPool
	var caText []byte
	if s.files.CA != "" {
		var err error
		roots, caText, err = pool(s.files.CA)
		if err != nil {
			return err
		}
		if err := CheckRootsReplacement(s.caText, caText, time.Now()); err != nil {
			return fmt.Errorf("%s: %w", s.files.CA, err)
		}
	}
	var certs []tls.Certificate
	for _, p := range s.files.pairs() {
		cert, err := p.load()
		if err != nil {
			return err
		}
		certs = append(certs, cert)
	}
	if err := s.files.CheckReplacement(s.certs, certs); err != nil {
		return err
	}
	s.certs, s.roots, s.caText = certs, roots, caText
	return nil
}

func pool(file string) (*x509.CertPool, []byte, error) {
	pem, err := textfile.ReadRaw(file)
	if err != nil {
		return nil, nil, fmt.Errorf("CA: %w", err)
	}
	roots, err := Roots(file, pem)
	return roots, pem, err
}

// Roots are the certificates in the text of a file.
func Roots(file string, pem []byte) (*x509.CertPool, error) {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(Tidy(pem)) {
		return nil, fmt.Errorf("CA: %s %w", file, cmp.Or(Damage(pem), errors.New("contains no certificate: provide a PEM file")))
	}
	return roots, nil
}

// Current returns the certificates, at least one unless NoPair is set and not to be changed, and the
// CA, nil without a file of it. They are new ones when the files have changed.
func (s *Source) Current() ([]tls.Certificate, *x509.CertPool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.look()
	if changed := now != s.stamp; changed || s.bad != nil && time.Since(s.tried) >= retryEvery {
		s.stamp, s.tried = now, time.Now()
		if s.bad = s.read(); s.bad == nil {
			s.log.Info("TLS files reloaded", "cert", s.files.Cert)
		} else if changed {
			s.log.Error("cannot load the new TLS files; keeping the old files", "err", s.bad)
		}
	}
	return s.certs, s.roots
}

// Loaded is Current with the CA as PEM text.
func (s *Source) Loaded() ([]tls.Certificate, []byte) {
	s.Current()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.certs, s.caText
}

// Failing tells why the files as they were last seen are not in use; nil: they are.
func (s *Source) Failing() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bad
}

// LastQuarter returns when a certificate has a quarter of its lifetime left. ACME clients renew it before then.
func LastQuarter(c *x509.Certificate) time.Time {
	return c.NotAfter.Add(-c.NotAfter.Sub(c.NotBefore) / 4)
}

// Describe reloads changed files and returns the state of the first certificate. With NoPair, it describes the CA that
// expires last.
func (s *Source) Describe(flag string) certstate.Certificate {
	certs, caText := s.Loaded()
	c := certstate.Certificate{Flag: flag}
	if s.files.NoPair {
		c.Expires = lastExpiry(caText)
	} else {
		c.Expires, c.LastQuarter = certs[0].Leaf.NotAfter, LastQuarter(certs[0].Leaf)
	}
	if err := s.Failing(); err != nil {
		c.Failing = err.Error()
	}
	return c
}

// Server is for those who dial us. With a CA they must have a certificate that
// it signed, and verify, which may be nil, looks at it. Tickets are off: a
// resumed session would outlive a change of the CA.
func (s *Source) Server(verify func(tls.ConnectionState) error) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		certs, roots := s.Current()
		c := &tls.Config{MinVersion: tls.VersionTLS13, Certificates: certs, SessionTicketsDisabled: true}
		if s.files.CA != "" {
			c.ClientCAs, c.ClientAuth, c.VerifyConnection = roots, tls.RequireAndVerifyClientCert, verify
		}
		return c, nil
	}}
}

// Server returns the configuration of a server that asks nobody for a
// certificate.
func Server(cert, key string, log *slog.Logger) (*tls.Config, error) {
	s, err := Open(Files{Cert: cert, Key: key}, log)
	if err != nil {
		return nil, err
	}
	return s.Server(nil), nil
}

// Client returns the configuration of a client that trusts the CA of the file
// only; "" = those of the system. The file is read once.
func Client(caFile string) (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS13}
	if caFile == "" {
		return c, nil
	}
	var err error
	c.RootCAs, _, err = pool(caFile)
	return c, err
}
