package tlsconn

import (
	"crypto/tls"
	"strings"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
)

// uncoveredMin is the number of handshakes that are evidence of a wrong certificate.
const uncoveredMin = 10

// uncovered finds certificates for the wrong name. Failed handshakes do not show them, because many clients compare
// the name only after the handshake, and then hang up. Server.mu guards name.
type uncovered struct {
	// confirmed says that a client has asked for a covered name since the certificates last lost a name. Other
	// names then come from scanners or stale DNS records.
	confirmed atomic.Bool
	// handshakes counts those for name. A client that sends data does not mind the certificate, and resets the count.
	handshakes atomic.Int64
	name       string
}

// noteName takes the server name of a handshake.
func (s *Server) noteName(name string) {
	u := &s.uncovered
	if name == "" || u.confirmed.Load() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case len(s.certs) == 0: // the node reports config_missing
	case tlsfile.Covers(s.certs, name):
		u.confirmed.Store(true)
	case u.handshakes.Load() <= 0:
		u.name = name
		u.handshakes.Store(1)
	case name == u.name:
		u.handshakes.Add(1)
	default: // a majority vote, so that a scanner cannot hide the name that most clients use
		u.handshakes.Add(-1)
	}
}

// hello implements tls.Config.GetConfigForClient.
func (s *Server) hello(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	c := s.challengeConfig(hello)
	if c == nil {
		s.noteName(strings.ToLower(hello.ServerName))
	}
	return c, nil
}

// UncoveredName returns the name for which clients keep getting the wrong certificate, or "". s may be nil.
func (s *Server) UncoveredName() (name string, handshakes int64) {
	if s == nil {
		return "", 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	u := &s.uncovered
	handshakes = u.handshakes.Load()
	if handshakes < uncoveredMin || u.confirmed.Load() || tlsfile.Covers(s.certs, u.name) {
		return "", 0
	}
	return u.name, handshakes
}
