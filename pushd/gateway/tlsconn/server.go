// Package tlsconn stands between sockets and plaintext. After its handshake a
// connection has no goroutine: the loop that owns it opens what came from the
// socket and seals what goes there.
//
// crypto/tls computes each handshake in a coroutine that never accesses the socket, and only a few handshakes run at
// the same time. The loop finishes the handshake.
package tlsconn

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/pushd/gateway/tlsrecord"
)

// ServerConfig is what a Server needs besides UseCertificates and UseClientCAs.
type ServerConfig struct {
	Knobs Knobs
	// TicketKeys returns the keys of session tickets. The first one encrypts.
	TicketKeys func(now time.Time) [][32]byte
	// Refresh is called before a handshake, at most once a second, because new certificates may just have arrived.
	Refresh func()
	// Failing returns why newer certificates or client CAs are not in use, or nil.
	Failing func() error
	Log     *slog.Logger
}

// Server is what all loops of a node have in common. It is safe for concurrent
// use.
type Server struct {
	Knobs Knobs

	refresh func()
	failing func() error
	tickets func(now time.Time) [][32]byte
	gate    *gate
	running sync.WaitGroup // goroutines of handshakes
	broken  error          // why no connection can have tls.own_records
	log     *slog.Logger
	own     atomic.Int64  // connections with tls.own_records
	fallen  atomic.Uint64 // that should have them

	mu     sync.Mutex
	certs  []tls.Certificate
	roots  *x509.CertPool
	keys   [][32]byte  // of tickets
	config *tls.Config // nil after a change of certs or roots
	looked time.Time   // when config was last compared with its sources

	uncovered  uncovered
	challenges atomic.Pointer[[]tls.Certificate]
}

// UseCertificates sets the certificates from the next handshake on. The first is for clients that send no name.
func (s *Server) UseCertificates(certs []tls.Certificate) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(tlsfile.DroppedNames(s.certs, certs)) > 0 {
		s.uncovered.confirmed.Store(false)
		s.uncovered.handshakes.Store(0)
	}
	s.certs, s.config = certs, nil
}

// UseClientCAs sets the CAs of client certificates from the next handshake on. With nil, no client is asked for one.
func (s *Server) UseClientCAs(roots *x509.CertPool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.roots, s.config = roots, nil
}

func (s *Server) certificates() []tls.Certificate {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.certs
}

// lookEvery is how often files are looked at while clients come.
const lookEvery = time.Second

// NewServer returns a server without certificates.
func NewServer(c ServerConfig) *Server {
	// Half of the processors: clients that are connected need the others.
	return &Server{Knobs: c.Knobs, refresh: c.Refresh, failing: c.Failing, tickets: c.TicketKeys, gate: &gate{most: max(1, min(runtime.NumCPU(), runtime.GOMAXPROCS(0))/2)},
		broken: tlsrecord.SelfTest(), log: c.Log}
}

// OwnRecords counts the connections that have tls.own_records now, and those since
// the start that should have had them and were left to crypto/tls.
func (s *Server) OwnRecords() (now int64, failed uint64) {
	if s == nil {
		return 0, 0
	}
	return s.own.Load(), s.fallen.Load()
}

func (s *Server) fellBack(err error) {
	if s.fallen.Add(1) == 1 {
		s.log.Warn("cannot enable tls.own_records; using Go's TLS library, which needs more memory", "err", err)
	}
}

// Busy is how long handshakes have computed, all together.
func (s *Server) Busy() time.Duration {
	if s == nil {
		return 0
	}
	return s.gate.spent()
}

// Wait returns when no handshake computes any more; their connections must have
// ended.
func (s *Server) Wait() {
	if s != nil {
		s.running.Wait()
	}
}

// recent returns the configuration, or nil if it must be compared with its sources first.
func (s *Server) recent(now time.Time) *tls.Config {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.looked) >= lookEvery {
		s.looked = now
		return nil
	}
	return s.config
}

// current is the configuration for the next handshake. Those who are connected
// keep theirs.
func (s *Server) current() *tls.Config {
	now := time.Now()
	if c := s.recent(now); c != nil {
		return c
	}
	s.refresh() // without the lock, because it may call UseCertificates
	keys := s.tickets(now)
	s.mu.Lock()
	defer s.mu.Unlock()
	ordered := preferred(s.certs, now)
	if s.config != nil && slices.EqualFunc(ordered, s.config.Certificates, func(a, b tls.Certificate) bool { return a.Leaf == b.Leaf }) && slices.Equal(keys, s.keys) {
		return s.config
	}
	c := &tls.Config{
		MinVersion:   tls.VersionTLS12,
		NextProtos:   []string{"http/1.1"},
		Certificates: ordered,
		// A message is in one record; small ones at the beginning would only
		// help pages that are shown while they load.
		DynamicRecordSizingDisabled: true,
		GetConfigForClient:          s.hello,
	}
	if s.roots != nil {
		c.ClientCAs, c.ClientAuth = s.roots, tls.VerifyClientCertIfGiven
	}
	c.SetSessionTicketKeys(keys)
	s.keys, s.config = keys, c
	return c
}

// preferred orders certificates for crypto/tls, which takes the first that the client's
// name and algorithms allow: those valid now first, and among equals RSA last, which costs
// four times as much.
func preferred(certs []tls.Certificate, now time.Time) []tls.Certificate {
	rank := func(c tls.Certificate) (n int) {
		if now.Before(c.Leaf.NotBefore) || now.After(c.Leaf.NotAfter) {
			n += 2
		}
		if c.Leaf.PublicKeyAlgorithm == x509.RSA {
			n++
		}
		return n
	}
	return slices.SortedStableFunc(slices.Values(certs), func(a, b tls.Certificate) int { return rank(a) - rank(b) })
}
