package store

import (
	"crypto/tls"
	"errors"
)

var errRevoked = errors.New("the peer's certificate belongs to a keeper that was removed")

// checkPeer records the key of a connection after its handshake, and refuses a revoked key.
func (l *link) checkPeer(c *linkConn) error {
	secure, ok := c.Conn.(*tls.Conn)
	if !ok || l.revoked == nil {
		return nil
	}
	key := secure.ConnectionState().PeerCertificates[0].RawSubjectPublicKeyInfo
	l.mu.Lock()
	c.key = key
	l.mu.Unlock()
	if l.revoked(key) {
		return errRevoked
	}
	return nil
}

// DropRevoked closes the connections of the keys that Config.Revoked names now.
func (s *Store) DropRevoked() {
	l := s.link
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.conns {
		if c.key != nil && l.revoked(c.key) {
			c.raw.Close()
		}
	}
}
