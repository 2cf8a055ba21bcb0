// Package tlsconn stands between sockets and plaintext. After its handshake a
// connection has no goroutine: the loop that owns it opens what came from the
// socket and seals what goes there.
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

	"github.com/pushfleet/pushfleet/internal/tlsfile"
	"github.com/pushfleet/pushfleet/pushd/gateway/tlsrecord"
	"github.com/pushfleet/pushfleet/pushd/meter/overload"
)

// Files name what a Server reads, again when it changes.
type Files struct {
	Pairs        []tlsfile.Pair // certificates and keys, which may be missing until Replace; the first is for clients who name none
	ClientCA     string         // "" = clients are not asked for a certificate
	TicketSecret string         // shared by the nodes of a fleet; "" = one of this node's own
	Hosts        []string       // see tlsfile.Files
}

// Server is what all loops of a node have in common. It is safe for concurrent
// use.
type Server struct {
	Knobs Knobs

	files   *tlsfile.Source
	tickets *tlsfile.Tickets
	gate    *gate
	backlog *overload.Queue // of the handshakes that wait at the gate to begin
	running sync.WaitGroup  // goroutines of handshakes
	broken  error           // why no connection can have tls.own_records
	log     *slog.Logger
	own     atomic.Int64  // connections with tls.own_records
	fallen  atomic.Uint64 // that should have them

	mu     sync.Mutex
	roots  *x509.CertPool // that config was made of
	epoch  tlsfile.TicketKeys
	config *tls.Config
	looked time.Time // when files were, to see whether config is to be another

	given      atomic.Pointer[given]
	challenges atomic.Pointer[[]tls.Certificate]
}

// given takes the place of the files; see Replace.
type given struct {
	certs []tls.Certificate
	roots *x509.CertPool
}

// Replace uses certificates and client CAs instead of the files, from the next handshake on. nil brings the files back.
func (s *Server) Replace(certs []tls.Certificate, roots *x509.CertPool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.given.Store(&given{certs, roots})
	s.looked = time.Time{}
}

// Local returns the certificates and the PEM text of the client CAs that apply without Replace.
func (s *Server) Local() ([]tls.Certificate, []byte) { return s.files.Loaded() }

// inUse returns the certificates and the client CAs, and why newer files of them are refused.
func (s *Server) inUse() (certs []tls.Certificate, roots *x509.CertPool, failing error) {
	certs, roots = s.files.Current()
	failing = s.files.Failing()
	g := s.given.Load()
	if g != nil && g.roots != nil {
		roots = g.roots
	}
	if g != nil && g.certs != nil {
		if certs = g.certs; roots == g.roots { // no file is in use
			failing = nil
		}
	}
	return certs, roots, failing
}

// lookEvery is how often files are looked at while clients come.
const lookEvery = time.Second

// NewServer reads the files for the first time; then they must be good.
func NewServer(f Files, k Knobs, log *slog.Logger) (*Server, error) {
	names := tlsfile.Files{CA: f.ClientCA, NoPair: true}
	if len(f.Pairs) > 0 {
		names = tlsfile.Files{CA: f.ClientCA, Cert: f.Pairs[0].Cert, Key: f.Pairs[0].Key, More: f.Pairs[1:], Hosts: f.Hosts}
	}
	files, err := tlsfile.Open(names, log)
	if err != nil {
		return nil, err
	}
	t, err := tlsfile.OpenTickets(f.TicketSecret, log)
	if err != nil {
		return nil, err
	}
	// Half of the processors: clients that are connected need the others.
	return &Server{Knobs: k, files: files, tickets: t, gate: &gate{most: max(1, min(runtime.NumCPU(), runtime.GOMAXPROCS(0))/2)},
		backlog: newBacklog(), broken: tlsrecord.SelfTest(), log: log}, nil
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

// current is the configuration for the next handshake. Those who are connected
// keep theirs.
func (s *Server) current() *tls.Config {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if s.config != nil && now.Sub(s.looked) < lookEvery {
		return s.config
	}
	s.looked = now
	certs, roots, _ := s.inUse()
	epoch := s.tickets.Current(now)
	ordered := preferred(certs, now)
	if s.config != nil && slices.EqualFunc(ordered, s.config.Certificates, func(a, b tls.Certificate) bool { return a.Leaf == b.Leaf }) && roots == s.roots && epoch == s.epoch {
		return s.config
	}
	c := &tls.Config{
		MinVersion:   tls.VersionTLS12,
		NextProtos:   []string{"http/1.1"},
		Certificates: ordered,
		// A message is in one record; small ones at the beginning would only
		// help pages that are shown while they load.
		DynamicRecordSizingDisabled: true,
		GetConfigForClient:          s.challengeConfig,
	}
	if roots != nil {
		c.ClientCAs, c.ClientAuth = roots, tls.VerifyClientCertIfGiven
	}
	c.SetSessionTicketKeys(epoch.Keys())
	s.roots, s.epoch, s.config = roots, epoch, c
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
