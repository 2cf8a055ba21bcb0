package engine

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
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
)

// identity holds the TLS keys that all nodes derive from the fleet's secrets. A node presents one key.
// It accepts that key, and during a rotation the previous or the next key as well.
type identity struct {
	mu       sync.Mutex
	secrets  []string // the first is presented
	cert     *tls.Certificate
	accepted map[string]bool     // public keys
	inbound  map[net.Conn]string // the public key of each accepted connection; some are closed
	pruneAt  int                 // size of inbound at which closed connections are dropped
}

func deriveKey(secret string) (ed25519.PrivateKey, error) {
	seed, err := hkdf.Key(sha256.New, []byte(secret), nil, "pushfleet nodes: TLS key 1", ed25519.SeedSize)
	if err != nil {
		return nil, err
	}
	return ed25519.NewKeyFromSeed(seed), nil
}

func certificate(key ed25519.PrivateKey) (*tls.Certificate, error) {
	forever := x509.Certificate{ // only its key is checked
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "pushfleet node"},
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC),
	}
	der, err := x509.CreateCertificate(rand.Reader, &forever, &forever, key.Public(), key)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
}

// set replaces the secrets, closes the inbound connections of keys that are no longer accepted, and
// reports whether there is such a key.
func (i *identity) set(secrets []string) (retired bool, err error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if slices.Equal(secrets, i.secrets) {
		return false, nil
	}
	var cert *tls.Certificate
	accepted := map[string]bool{}
	for _, secret := range secrets {
		key, err := deriveKey(secret)
		if err == nil && cert == nil {
			cert, err = certificate(key)
		}
		if err != nil {
			return false, err
		}
		accepted[string(key.Public().(ed25519.PublicKey))] = true
	}
	for key := range i.accepted {
		retired = retired || !accepted[key]
	}
	i.secrets, i.cert, i.accepted = secrets, cert, accepted
	for c, key := range i.inbound {
		if !accepted[key] {
			c.Close()
			delete(i.inbound, c)
		}
	}
	return retired, nil
}

var errStranger = errors.New("not a node of this fleet: it has another secret")

// verify checks the key of the other side. inbound is the connection if the other side has dialled.
func (i *identity) verify(s tls.ConnectionState, inbound net.Conn) error {
	var key ed25519.PublicKey
	if len(s.PeerCertificates) == 1 {
		key, _ = s.PeerCertificates[0].PublicKey.(ed25519.PublicKey)
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	if !i.accepted[string(key)] {
		return errStranger
	}
	if inbound != nil {
		if len(i.inbound) >= i.pruneAt {
			maps.DeleteFunc(i.inbound, func(c net.Conn, _ string) bool { return isClosed(c) })
			i.pruneAt = 2*len(i.inbound) + 16
		}
		i.inbound[inbound] = string(key)
	}
	return nil
}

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
	return i.cert
}

// tls is for both sides.
func (i *identity) tls() *tls.Config {
	return &tls.Config{
		MinVersion:           tls.VersionTLS13,
		InsecureSkipVerify:   true, // the key is checked, not a name or an authority
		VerifyConnection:     func(s tls.ConnectionState) error { return i.verify(s, nil) },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return i.presented(), nil },
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			return &tls.Config{
				MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{*i.presented()},
				ClientAuth: tls.RequireAnyClientCert, SessionTicketsDisabled: true,
				VerifyConnection: func(s tls.ConnectionState) error { return i.verify(s, hello.Conn) },
			}, nil
		},
	}
}

func (i *identity) client() []nats.Option {
	return []nats.Option{nats.Secure(i.tls()), nats.TLSHandshakeFirst(), nats.IgnoreDiscoveredServers()}
}

// SetSecrets changes the secret that the engine presents, and the further secrets that it accepts.
// Connections that were authenticated with any other secret are closed; nodes of the fleet reconnect
// at once. It does nothing on an engine that was opened without a secret.
func (e *Engine) SetSecrets(secret string, accepted []string) error {
	if e.keys == nil || e.server == nil {
		return nil
	}
	retired, err := e.keys.set(append([]string{secret}, accepted...))
	if !retired {
		return err
	}
	e.mu.Lock()
	conns := slices.Clone(e.conns)
	e.mu.Unlock()
	for _, c := range conns {
		if s, err := c.TLSConnectionState(); err == nil && e.keys.verify(s, nil) != nil {
			_ = c.ForceReconnect() // fails only for a closed connection
		}
	}
	return e.redialRoutes()
}

// redialRoutes replaces the connections that the server has dialled to other replicas. The server
// does not reveal their keys, and closes a route only when its URL leaves the configuration.
func (e *Engine) redialRoutes() error {
	e.reloads.Lock()
	routes := e.running.Routes
	e.reloads.Unlock()
	if len(routes) == 0 {
		return nil
	}
	return errors.Join(e.reload([]*url.URL{}), e.reload(routes))
}
