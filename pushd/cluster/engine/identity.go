package engine

import (
	"crypto"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"math/big"
	"time"

	"github.com/nats-io/nats.go"
)

// identity is the key that all nodes of a fleet make of its secret. Each shows it to
// the other, and takes nobody with another one.
type identity struct {
	public ed25519.PublicKey
	cert   tls.Certificate
}

func identify(secret []byte) (*identity, error) {
	seed, err := hkdf.Key(sha256.New, secret, nil, "pushfleet nodes: TLS key 1", ed25519.SeedSize)
	if err != nil {
		return nil, err
	}
	key := ed25519.NewKeyFromSeed(seed)
	forever := x509.Certificate{ // nobody looks at it but for its key
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "pushfleet node"},
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC),
	}
	der, err := x509.CreateCertificate(rand.Reader, &forever, &forever, key.Public(), key)
	if err != nil {
		return nil, err
	}
	return &identity{key.Public().(ed25519.PublicKey), tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}}, nil
}

var errStranger = errors.New("not a node of this fleet: it has another secret")

// tls is for both sides.
func (i *identity) tls() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{i.cert},
		ClientAuth:         tls.RequireAnyClientCert,
		InsecureSkipVerify: true, // no name and no authority is asked, but the key
		VerifyConnection: func(s tls.ConnectionState) error {
			if len(s.PeerCertificates) != 1 || !i.public.Equal(s.PeerCertificates[0].PublicKey.(crypto.PublicKey)) {
				return errStranger
			}
			return nil
		},
	}
}

func (i *identity) client() []nats.Option {
	return []nats.Option{nats.Secure(i.tls()), nats.TLSHandshakeFirst(), nats.IgnoreDiscoveredServers()}
}
