package engine

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"errors"
	"maps"
	"math/big"
	"net"
	"net/url"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// identity authenticates the nodes of a fleet to each other. All nodes derive the same fleet key from
// the fleet's secret. Each engine also makes its own node key, and presents it in a certificate that the
// fleet key signs. The node key tells, when a secret is retired, which connections belong to current members
// and can stay.
type identity struct {
	mu       sync.Mutex
	secrets  []string // the first is presented
	own      ed25519.PrivateKey
	signed   *tls.Certificate    // own, signed by the fleet key
	accepted map[string]bool     // public fleet keys
	signers  map[string]string   // for each public key that was presented, the last fleet key that has signed it
	sockets  map[net.Conn]string // the key that each accepted or direct connection has presented; some are closed
	pruneAt  int                 // size of sockets at which closed connections are dropped
}

func deriveKey(secret string) (ed25519.PrivateKey, error) {
	seed, err := hkdf.Key(sha256.New, []byte(secret), nil, "pushfleet nodes: TLS key 1", ed25519.SeedSize)
	if err != nil {
		return nil, err
	}
	return ed25519.NewKeyFromSeed(seed), nil
}

// DeriveKey returns a key for one purpose that all nodes with the fleet's current secret share, or nil without a secret.
func (t *Transport) DeriveKey(purpose string) []byte {
	if t.keys == nil {
		return nil
	}
	t.keys.mu.Lock()
	secret := t.keys.secrets[0]
	t.keys.mu.Unlock()
	key, _ := hkdf.Key(sha256.New, []byte(secret), nil, "pushfleet nodes: "+purpose, sha256.Size) // it fails only for longer keys
	return key
}

func certificate(key, signer ed25519.PrivateKey) (*tls.Certificate, error) {
	forever := x509.Certificate{ // only its key and signature are checked
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "pushfleet node"},
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC),
	}
	der, err := x509.CreateCertificate(rand.Reader, &forever, &forever, key.Public(), signer)
	if err != nil {
		return nil, err
	}
	leaf, err := x509.ParseCertificate(der)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}, err
}

// set replaces the secrets, and reports whether one is no longer accepted.
func (i *identity) set(secrets []string) (retired bool, err error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if slices.Equal(secrets, i.secrets) {
		return false, nil
	}
	if i.own == nil {
		if _, i.own, err = ed25519.GenerateKey(nil); err != nil {
			return false, err
		}
		i.signers = map[string]string{}
	}
	var key ed25519.PrivateKey
	accepted := map[string]bool{}
	for _, secret := range slices.Backward(secrets) {
		if key, err = deriveKey(secret); err != nil {
			return false, err
		}
		accepted[string(key.Public().(ed25519.PublicKey))] = true
	}
	signed, err := certificate(i.own, key)
	if err != nil {
		return false, err
	}
	for key := range i.accepted {
		retired = retired || !accepted[key]
	}
	i.secrets, i.signed, i.accepted = secrets, signed, accepted
	return retired, nil
}

func presentedKey(s tls.ConnectionState) string {
	if len(s.PeerCertificates) != 1 {
		return ""
	}
	key, _ := s.PeerCertificates[0].PublicKey.(ed25519.PublicKey)
	return string(key)
}

var errStranger = errors.New("the peer is not a node of this fleet: it has a different fleet secret")

// verify checks the certificate of the other side. socket is nil if the library for NATS has dialled.
func (i *identity) verify(s tls.ConnectionState, socket net.Conn) error {
	key := presentedKey(s)
	if key == "" {
		return errStranger
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	for signer := range i.accepted {
		if c := s.PeerCertificates[0]; !ed25519.Verify([]byte(signer), c.RawTBSCertificate, c.Signature) {
			continue
		}
		if len(i.sockets) >= i.pruneAt {
			i.prune()
		}
		if i.signers[key] = signer; socket != nil {
			i.sockets[socket] = key
		}
		return nil
	}
	return errStranger
}

// prune forgets closed connections, and the keys of nodes without a connection. It needs the lock.
func (i *identity) prune() {
	maps.DeleteFunc(i.sockets, func(c net.Conn, _ string) bool { return isClosed(c) })
	inUse := map[string]string{}
	for _, key := range i.sockets {
		inUse[key] = i.signers[key]
	}
	i.signers, i.pruneAt = inUse, 2*len(i.sockets)+16
}

// stale reports whether a connection with this key must be authenticated again. It needs the lock.
func (i *identity) stale(key string, members map[string]bool) bool {
	return !i.accepted[i.signers[key]] && !members[encodeKey([]byte(key))]
}

func encodeKey(key []byte) string { return base64.RawStdEncoding.EncodeToString(key) }

func isClosed(c net.Conn) bool {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	return err != nil || raw.Control(func(uintptr) {}) != nil
}

func (i *identity) presented() *tls.Certificate {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.signed
}

// tls is for both sides. The accepting side agrees to the protocols.
func (i *identity) tls(protocols ...string) *tls.Config {
	return &tls.Config{
		MinVersion:           tls.VersionTLS13,
		InsecureSkipVerify:   true, // the key is checked, not a name or an authority
		VerifyConnection:     func(s tls.ConnectionState) error { return i.verify(s, nil) },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return i.presented(), nil },
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			return &tls.Config{
				MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{*i.presented()},
				ClientAuth: tls.RequireAnyClientCert, SessionTicketsDisabled: true, NextProtos: protocols,
				VerifyConnection: func(s tls.ConnectionState) error { return i.verify(s, hello.Conn) },
			}, nil
		},
	}
}

// dialing is for the side that dials a direct connection.
func (i *identity) dialing(socket net.Conn, protocol Protocol) *tls.Config {
	c := i.tls()
	c.NextProtos, c.DynamicRecordSizingDisabled = []string{string(protocol)}, true
	c.VerifyConnection = func(s tls.ConnectionState) error { return i.verify(s, socket) }
	return c
}

func (i *identity) client() []nats.Option {
	return []nats.Option{nats.Secure(i.tls()), nats.TLSHandshakeFirst(), nats.IgnoreDiscoveredServers()}
}

// Key returns the engine's public node key, for keeperapi.Peer; "" if it was opened without a secret.
func (t *Transport) Key() string {
	if t.keys == nil {
		return ""
	}
	return encodeKey(t.keys.own.Public().(ed25519.PublicKey))
}

// SetSecrets changes the secret that the engine presents, and the further secrets that it accepts.
// Connections that were authenticated with any other secret are closed, unless they have the Key of
// one of the members. It does nothing on an engine that was opened without a secret.
func (e *Engine) SetSecrets(secret string, accepted []string, members []keeperapi.Peer) error {
	if e.keys == nil || e.url != "" {
		return nil
	}
	retired, err := e.keys.set(append([]string{secret}, accepted...))
	if !retired {
		return err
	}
	keys, replicas := map[string]bool{e.Key(): true}, map[string]bool{}
	for _, p := range members {
		if p.Key != "" {
			keys[p.Key], replicas[p.Copies] = true, true
		}
	}
	if e.closeStale(keys); e.Replica == nil {
		return nil
	}
	return e.embedded.redialRoutes(replicas)
}

func (t *Transport) closeStale(members map[string]bool) {
	i := t.keys
	i.mu.Lock()
	for c, key := range i.sockets {
		if i.stale(key, members) {
			c.Close()
			delete(i.sockets, c)
		}
	}
	i.mu.Unlock()
	t.mu.Lock()
	conns := slices.Clone(t.conns)
	t.mu.Unlock()
	for _, c := range conns {
		key := c.key.Load()
		i.mu.Lock()
		stale := key != nil && i.stale(*key, members)
		i.mu.Unlock()
		if stale {
			_ = c.ForceReconnect() // fails only for a closed connection
		}
	}
}

// redialRoutes replaces the connections that the server has dialled to other addresses than those of
// members. The server does not reveal their keys, and closes a route only when its URL leaves the configuration.
func (n *natsServer) redialRoutes(members map[string]bool) error {
	n.reloads.Lock()
	defer n.reloads.Unlock()
	routes := n.running.Routes
	kept := slices.DeleteFunc(slices.Clone(routes), func(u *url.URL) bool { return !members[u.Host] && u.Host != n.store.Copies })
	if len(kept) == len(routes) {
		return nil
	}
	return errors.Join(n.setRoutes(kept), n.setRoutes(routes))
}
