// Package pki makes the keys, authorities and certificates of a fleet. It does no I/O, and the time is passed in.
package pki

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
)

// KeeperName is in the certificates of keepers, and in no others.
const KeeperName = "keeper.pushfleet.internal"

const (
	certLife = 90 * 24 * time.Hour
	caLife   = 10 * 365 * 24 * time.Hour
	backdate = time.Hour // for clocks that are behind
	chainMax = 9         // certificates after the leaf, because Java accepts 10 in all
)

// NewKey returns a private key in PEM.
func NewKey() (string, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return encode("PRIVATE KEY", der), err
}

// PublicKey returns the PKIX form of the public key for a result of NewKey.
func PublicKey(private string) ([]byte, error) {
	key, err := parseKey(private)
	if err != nil {
		return nil, err
	}
	return x509.MarshalPKIXPublicKey(key.Public())
}

func parseKey(text string) (crypto.Signer, error) {
	block, _ := pem.Decode([]byte(text))
	if block == nil {
		return nil, errors.New("no PEM private key found")
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if signer, ok := key.(crypto.Signer); ok {
		return signer, nil
	}
	return nil, errors.Join(errors.New("the private key cannot be used for signing"), err)
}

func encode(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

// Parse returns the certificates of a PEM text, at least one.
func Parse(text string) (certs []*x509.Certificate, err error) {
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		certs = append(certs, c)
	}
	if len(certs) == 0 {
		return nil, errors.New("no PEM certificate found")
	}
	return certs, nil
}

// Pin identifies a certificate's public key.
func Pin(c *x509.Certificate) string {
	sum := sha256.Sum256(c.RawSubjectPublicKeyInfo)
	return hex.EncodeToString(sum[:])
}

// NewCA returns a new authority for a fleet.
func NewCA(fleet string, now time.Time) (keeperapi.CA, error) {
	private, err := NewKey()
	if err != nil {
		return keeperapi.CA{}, err
	}
	key, err := parseKey(private)
	if err != nil {
		return keeperapi.CA{}, err
	}
	t := &x509.Certificate{Subject: pkix.Name{Organization: []string{fleet}, CommonName: generatedPrefix + rand.Text()[:8]},
		NotBefore: now.Add(-backdate), NotAfter: now.Add(caLife), IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	der, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key)
	cert := encode("CERTIFICATE", der)
	return keeperapi.CA{Cert: cert, Key: private, Chain: cert}, err
}

// ImportCA checks an operator's own authority. cert may continue with the certificates above it.
func ImportCA(cert, key string, now time.Time) (keeperapi.CA, error) {
	pair, err := tlsfile.ParsePair(tlsfile.Pair{Cert: "the CA certificate", Key: "the CA key"}, []byte(cert), []byte(key))
	if err != nil {
		return keeperapi.CA{}, err
	}
	if !pair.Leaf.IsCA {
		return keeperapi.CA{}, fmt.Errorf("%s is not a CA: provide a certificate with CA:TRUE", pair.Leaf.Subject)
	}
	private, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	if err != nil {
		return keeperapi.CA{}, err
	}
	ca := keeperapi.CA{Cert: encode("CERTIFICATE", pair.Leaf.Raw), Key: encode("PRIVATE KEY", private), Imported: true}
	for _, der := range pair.Certificate {
		ca.Chain += encode("CERTIFICATE", der)
	}
	if err := verifies(ca, ca.Cert, now); err != nil {
		return keeperapi.CA{}, fmt.Errorf("the CA cannot issue server and client certificates for %s: %w", KeeperName, err)
	}
	return ca, nil
}

// Bridge has previous sign the key of next, so that the certificates of next also verify for a host
// that was down during the rotation, and for operators and back ends that have not updated their CA file.
// An imported CA may forbid that, or have expired; next is then returned unchanged.
func Bridge(previous, next keeperapi.CA, now time.Time) keeperapi.CA {
	own, err := Parse(next.Chain)
	if err != nil {
		return next
	}
	older, err := Parse(previous.Chain)
	if err != nil {
		return next
	}
	c := own[0]
	cross, err := sign(previous, &x509.Certificate{RawSubject: c.RawSubject, SubjectKeyId: c.SubjectKeyId, NotBefore: c.NotBefore, NotAfter: c.NotAfter,
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}, c.PublicKey)
	if err != nil {
		return next
	}
	bridged := next
	// OpenSSL follows only the first path, which a self-signed certificate would end. An intermediate CA keeps its
	// own path first, for clients that trust only its root.
	if c.CheckSignatureFrom(c) == nil {
		bridged.Chain, own = "", nil
	}
	bridged.Chain, bridged.Bridged = bridged.Chain+cross, true
	for _, c := range older[:min(len(older), max(0, chainMax-len(own)-1))] {
		bridged.Chain += encode("CERTIFICATE", c.Raw)
	}
	if verifies(bridged, previous.Cert, now) != nil {
		return next
	}
	return bridged
}

// verifies checks that a keeper's certificate from ca is accepted with these roots.
func verifies(ca keeperapi.CA, roots string, now time.Time) error {
	public, err := PublicKey(ca.Key)
	if err != nil {
		return err
	}
	text, err := Issue(ca, keeperapi.Applicant{Name: "test", Address: KeeperName, KeeperKey: public}, keeperapi.PartKeeper, now)
	if err != nil {
		return err
	}
	chain, err := Parse(text)
	if err != nil {
		return err
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM([]byte(roots))
	return errors.Join(verifyKeeper(chain, pool, x509.ExtKeyUsageServerAuth, now), verifyKeeper(chain, pool, x509.ExtKeyUsageClientAuth, now))
}

func verifyKeeper(chain []*x509.Certificate, roots *x509.CertPool, usage x509.ExtKeyUsage, now time.Time) error {
	between := x509.NewCertPool()
	for _, c := range chain[1:] {
		between.AddCert(c)
	}
	_, err := chain[0].Verify(x509.VerifyOptions{DNSName: KeeperName, Roots: roots, Intermediates: between, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{usage}})
	return err
}

// Issue returns the certificate of a host's node or keeper, followed by its chain. Only a keeper's works as a client certificate.
func Issue(ca keeperapi.CA, host keeperapi.Applicant, part string, now time.Time) (string, error) {
	t := &x509.Certificate{Subject: pkix.Name{CommonName: host.Name, OrganizationalUnit: []string{part}}, NotBefore: now.Add(-backdate), NotAfter: now.Add(certLife),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}
	if ip := net.ParseIP(host.Address); ip != nil {
		t.IPAddresses = []net.IP{ip}
	} else {
		t.DNSNames = []string{host.Address}
	}
	der := host.NodeKey
	if part == keeperapi.PartKeeper {
		der, t.DNSNames, t.ExtKeyUsage = host.KeeperKey, append(t.DNSNames, KeeperName), append(t.ExtKeyUsage, x509.ExtKeyUsageClientAuth)
	}
	public, err := x509.ParsePKIXPublicKey(der)
	if err != nil {
		return "", fmt.Errorf("cannot parse the public key of the %s: %w", part, err)
	}
	if err := CheckTime(ca.Cert, now); err != nil {
		return "", fmt.Errorf("the CA %w: correct this host's clock, or replace the CA with pushctl rotate ca", err)
	}
	chain, err := Parse(ca.Chain)
	if err != nil {
		return "", err
	}
	cert, err := sign(ca, t, public)
	for _, c := range chain[:min(len(chain), chainMax)] { // an earlier release may have stored more
		cert += encode("CERTIFICATE", c.Raw)
	}
	return cert, err
}

// Renew returns a certificate with the key, names, uses and lifetime of old, which ca must have issued.
func Renew(ca keeperapi.CA, old *x509.Certificate, now time.Time) (string, error) {
	if err := CheckTime(ca.Cert, now); err != nil {
		return "", fmt.Errorf("the CA %w: correct the clock, or replace the CA", err)
	}
	parent, _ := Parse(ca.Cert) // CheckTime has parsed it
	if old.CheckSignatureFrom(parent[0]) != nil {
		return "", fmt.Errorf("the certificate is from another CA (%s): renew it there", old.Issuer)
	}
	start := now.Add(-backdate)
	return sign(ca, &x509.Certificate{RawSubject: old.RawSubject, DNSNames: old.DNSNames, IPAddresses: old.IPAddresses, KeyUsage: old.KeyUsage, ExtKeyUsage: old.ExtKeyUsage,
		NotBefore: start, NotAfter: start.Add(max(old.NotAfter.Sub(old.NotBefore), 2*backdate))}, old.PublicKey)
}

// sign issues a certificate that does not outlive its CA.
func sign(ca keeperapi.CA, t *x509.Certificate, public any) (string, error) {
	parent, err := Parse(ca.Cert)
	if err != nil {
		return "", err
	}
	key, err := parseKey(ca.Key)
	if err != nil {
		return "", err
	}
	if end := parent[0].NotAfter; t.NotAfter.After(end) {
		t.NotAfter = end
	}
	der, err := x509.CreateCertificate(rand.Reader, t, parent[0], public, key)
	return encode("CERTIFICATE", der), err
}

// ErrForeign says that a server is not a keeper of the pinned CA.
var ErrForeign = errors.New("the keeper's CA does not match the CA in the join token")

// Pinned returns a client's configuration that accepts only a keeper whose CA has this Pin.
func Pinned(pin string) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13,
		InsecureSkipVerify: true, // VerifyConnection verifies, once it has found the root
		VerifyConnection: func(s tls.ConnectionState) error {
			roots, err := x509.NewCertPool(), ErrForeign
			for _, c := range s.PeerCertificates[1:] {
				if Pin(c) == pin {
					roots.AddCert(c)
					err = nil
				}
			}
			if err == nil {
				err = verifyKeeper(s.PeerCertificates, roots, x509.ExtKeyUsageServerAuth, time.Now())
			}
			if err != nil {
				return &tls.CertificateVerificationError{UnverifiedCertificates: s.PeerCertificates, Err: err}
			}
			return nil
		}}
}
