package acme

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"reflect"
	"slices"
	"time"

	"golang.org/x/crypto/acme"

	"github.com/pushfleet/pushfleet/internal/configitem"
	"github.com/pushfleet/pushfleet/internal/durable"
	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/tlsfile"
)

// nodesMax is how long the nodes may refuse an item, for example while they open their TLS listeners.
const nodesMax = time.Minute

// spare is a certificate that could not be distributed yet. Later attempts use it, because CAs limit duplicates.
type spare struct {
	pair    tls.Certificate
	ordered *configitem.ACMEConfig
	until   time.Time
}

const spareLife = 48 * time.Hour

// order obtains a certificate and distributes it.
func (m *Manager) order(ctx context.Context, wanted *configitem.ACMEConfig) error {
	defer m.withdrawChallenges(ctx)
	limited, cancel := context.WithTimeout(ctx, orderMax)
	defer cancel()
	if !reflect.DeepEqual(m.spare.ordered, wanted) || m.c.Now().After(m.spare.until) {
		pair, err := m.obtain(limited, wanted)
		if err != nil {
			return err
		}
		m.spare = spare{*pair, wanted, m.c.Now().Add(spareLife)}
	}
	kept := others(m.c.Item(configitem.Certificates), wanted.Domains, m.c.Now())
	if err := m.distribute(ctx, configitem.Certificates, append([]tls.Certificate{m.spare.pair}, kept...)); err != nil {
		return err
	}
	m.spare = spare{}
	return nil
}

func (m *Manager) obtain(ctx context.Context, wanted *configitem.ACMEConfig) (*tls.Certificate, error) {
	client, err := m.newClient(wanted)
	if err != nil {
		return nil, err
	}
	defer client.HTTPClient.CloseIdleConnections()
	account := &acme.Account{}
	if wanted.Email != "" {
		account.Contact = []string{"mailto:" + wanted.Email}
	}
	_, err = client.Register(ctx, account, acme.AcceptTOS)
	if err != nil && !errors.Is(err, acme.ErrAccountAlreadyExists) {
		return nil, fmt.Errorf("register with the ACME server: %w; check that the keepers can reach it and trust its certificate", err)
	}
	order, err := client.AuthorizeOrder(ctx, acme.DomainIDs(wanted.Domains...))
	if err != nil {
		return nil, fmt.Errorf("place the order: %w", err)
	}
	for _, address := range order.AuthzURLs {
		if err := m.authorize(ctx, client, address); err != nil {
			return nil, err
		}
	}
	pair, err := finalize(ctx, client, order, wanted.Domains)
	if err != nil {
		return nil, fmt.Errorf("finalize the order: %w", err)
	}
	return pair, nil
}

func (m *Manager) newClient(wanted *configitem.ACMEConfig) (*acme.Client, error) {
	key, err := accountKey(m.c.KeyFile)
	if err != nil {
		return nil, fmt.Errorf("the ACME account key %s: %w", m.c.KeyFile, err)
	}
	secure := &tls.Config{MinVersion: tls.VersionTLS12}
	if wanted.CA != "" {
		secure.RootCAs, err = tlsfile.Roots("the CA of the ACME server", []byte(wanted.CA))
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: secure}
	return &acme.Client{Key: key, DirectoryURL: wanted.Directory, UserAgent: "pushfleet", HTTPClient: &http.Client{Transport: transport, Timeout: 30 * time.Second}}, err
}

func accountKey(path string) (*ecdsa.PrivateKey, error) {
	der, err := os.ReadFile(path)
	if err == nil {
		return x509.ParseECPrivateKey(der)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	der, err = x509.MarshalECPrivateKey(key)
	if err != nil {
		return nil, err
	}
	return key, durable.WriteFile(path, der, 0o600)
}

// authorize proves control of one domain with a TLS-ALPN-01 challenge.
func (m *Manager) authorize(ctx context.Context, client *acme.Client, address string) error {
	a, err := client.GetAuthorization(ctx, address)
	if err != nil || a.Status == acme.StatusValid {
		return err
	}
	domain := a.Identifier.Value
	i := slices.IndexFunc(a.Challenges, func(c *acme.Challenge) bool { return c.Type == "tls-alpn-01" })
	if i < 0 {
		return fmt.Errorf("the ACME server offers no TLS-ALPN-01 challenge for %s: use another server", domain)
	}
	proof, err := client.TLSALPN01ChallengeCert(a.Challenges[i].Token, domain)
	if err != nil {
		return err
	}
	if err := m.distribute(ctx, configitem.ACMEChallenge, []tls.Certificate{proof}); err != nil {
		return err
	}
	_, err = client.Accept(ctx, a.Challenges[i])
	if err == nil {
		_, err = client.WaitAuthorization(ctx, address)
	}
	if err != nil {
		return fmt.Errorf("%w; check that %s resolves to the fleet, and that port 443 is open and leads to the nodes' TLS listeners", err, domain)
	}
	return nil
}

func finalize(ctx context.Context, client *acme.Client, order *acme.Order, domains []string) (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: domains}, key)
	if err != nil {
		return nil, err
	}
	if _, err := client.WaitOrder(ctx, order.URI); err != nil {
		return nil, err
	}
	chain, _, err := client.CreateCertFromOrder(ctx, order, request, true)
	return &tls.Certificate{Certificate: chain, PrivateKey: key}, err
}

// distribute sets an item. It tries again for nodesMax while the nodes are not ready for it.
func (m *Manager) distribute(ctx context.Context, item string, pairs []tls.Certificate) error {
	bundle, err := encodeBundle(pairs)
	if err != nil {
		return err
	}
	end := time.Now().Add(nodesMax)
	for {
		err := m.c.SetItems(ctx, map[string][]byte{item: bundle})
		if err == nil {
			return nil
		}
		refusal, ok := errors.AsType[*keeperapi.Error](err)
		temporary := ok && slices.Contains([]keeperapi.Code{keeperapi.CodePreflight, keeperapi.CodeBusy, keeperapi.CodeUnknownKnob}, refusal.Code)
		if !temporary || time.Now().After(end) || !pause(ctx) {
			return fmt.Errorf("set the item %s: %w", item, err)
		}
	}
}

func (m *Manager) withdrawChallenges(ctx context.Context) {
	if m.c.Item(configitem.ACMEChallenge) == nil {
		return
	}
	if err := m.c.SetItems(ctx, map[string][]byte{configitem.ACMEChallenge: nil}); err != nil {
		m.c.Log.Warn("cannot unset the finished ACME challenge; the next order replaces it", "err", err)
	}
}
