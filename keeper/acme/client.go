package acme

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/mholt/acmez/v3"
	"github.com/mholt/acmez/v3/acme"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/system/durable"
)

const (
	requestMax = 30 * time.Second
	// heldMax limits a Retry-After. The longest rate limits of Let's Encrypt last a week.
	heldMax = 8 * 24 * time.Hour
	// reasonMax limits the bytes of an error, which can quote a whole page from a proxy.
	reasonMax = 600
	// directoryMax limits the bytes of an ACME directory.
	directoryMax = 1 << 20
)

// client is the authority that uses acmez.
type client struct{ keyFile string }

// session is one conversation with an ACME server. It notes the Retry-After of a refusal, which acmez leaves to its caller.
type session struct {
	*acme.Client
	transport *http.Transport
	held      time.Duration
}

func newSession(issuer keeperapi.Issuer) *session {
	secure := &tls.Config{MinVersion: tls.VersionTLS12}
	if issuer.CA != "" {
		secure.RootCAs, _ = tlsfile.Roots("", []byte(issuer.CA)) // ParseACME has checked them
	}
	s := &session{transport: &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: secure}}
	s.Client = &acme.Client{Directory: issuer.Directory, UserAgent: "pushfleet", HTTPClient: &http.Client{Transport: s, Timeout: requestMax}}
	return s
}

func (s *session) close() { s.transport.CloseIdleConnections() }

// RoundTrip implements http.RoundTripper.
func (s *session) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := s.transport.RoundTrip(r)
	s.held = 0
	if err == nil && response.StatusCode >= http.StatusBadRequest {
		s.held = retryAfter(response.Header.Get("Retry-After"), time.Now())
	}
	return response, err
}

// retryAfter returns 0 for a header that is missing, invalid or in the past.
func retryAfter(header string, now time.Time) time.Duration {
	seconds, err := strconv.ParseUint(header, 10, 64)
	if err == nil {
		return time.Duration(min(seconds, uint64(heldMax.Seconds()))) * time.Second
	}
	date, err := http.ParseTime(header)
	if err != nil {
		return 0
	}
	return min(max(date.Sub(now), 0), heldMax)
}

// explain reduces an error to the CA's reason, if it has one, and adds what to do.
func (s *session) explain(err error) error {
	reason, advice := err.Error(), ""
	problem, refused := errors.AsType[acme.Problem](err)
	_, fromNodes := errors.AsType[*keeperapi.Error](err)
	switch {
	case refused:
		reason = fmt.Sprintf("the CA says %q (%s)", cmp.Or(problem.Detail, problem.Title), strings.TrimPrefix(problem.Type, acme.ProblemTypeNamespace))
		if _, validation := problem.Resource.(acme.Authorization); validation {
			advice = "; check that the name resolves to the fleet, and that port 443 is open and leads to the nodes' TLS listeners"
		}
	case !fromNodes:
		advice = "; check that the keepers can reach the ACME server and trust its certificate"
	}
	err = fmt.Errorf("%.*s%s", reasonMax, reason, advice)
	if s.held > 0 {
		return &heldError{err, s.held}
	}
	return err
}

func (c *client) check(ctx context.Context, issuer keeperapi.Issuer) error {
	s := newSession(issuer)
	defer s.close()
	directory, err := s.fetchDirectory(ctx)
	if err != nil {
		return s.explain(err)
	}
	if directory.Meta != nil && directory.Meta.ExternalAccountRequired && issuer.EABKey == "" {
		return errors.New("it requires external account binding: add --acme-eab-key-id and --acme-eab-key")
	}
	if issuer.EABKey == "" {
		return nil
	}
	key, err := c.accountKey(issuer)
	if err == nil {
		_, err = s.register(ctx, issuer, key) // nothing else tests the binding
	}
	if err != nil {
		return s.explain(err)
	}
	return nil
}

// fetchDirectory always contacts the server. GetDirectory does not, because acmez shares a cache between all clients.
func (s *session) fetchDirectory(ctx context.Context) (directory acme.Directory, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.Directory, nil)
	if err != nil {
		return directory, err
	}
	request.Header.Set("User-Agent", s.UserAgent)
	response, err := s.HTTPClient.Do(request)
	if err != nil {
		return directory, err
	}
	defer response.Body.Close()
	if json.NewDecoder(io.LimitReader(response.Body, directoryMax)).Decode(&directory) != nil || directory.NewOrder == "" {
		return directory, fmt.Errorf("its response (%s) is not an ACME directory", response.Status)
	}
	return directory, nil
}

func (c *client) obtain(ctx context.Context, d configitem.Domain, replaces *x509.Certificate, present func(tls.Certificate) error) (*tls.Certificate, error) {
	accountKey, err := c.accountKey(d.Issuer)
	if err != nil {
		return nil, fmt.Errorf("the ACME account key %s: %w", c.keyFile, err)
	}
	s := newSession(d.Issuer)
	defer s.close()
	account, err := s.register(ctx, d.Issuer, accountKey)
	if err != nil {
		return nil, s.explain(err)
	}
	pair, err := s.order(ctx, account, d.Name, replaces, &solver{present: present})
	if err != nil {
		return nil, s.explain(err)
	}
	return pair, nil
}

// register finds the key's account, or creates it.
func (s *session) register(ctx context.Context, issuer keeperapi.Issuer, key *ecdsa.PrivateKey) (acme.Account, error) {
	account := acme.Account{PrivateKey: key, TermsOfServiceAgreed: true}
	if issuer.Email != "" {
		account.Contact = []string{"mailto:" + issuer.Email}
	}
	if issuer.EABKey != "" {
		binding := acme.EAB{KeyID: issuer.EABKeyID, MACKey: base64.RawURLEncoding.EncodeToString(configitem.DecodeEABKey(issuer.EABKey))}
		if err := account.SetExternalAccountBinding(ctx, s.Client, binding); err != nil {
			return account, err
		}
	}
	return s.NewAccount(ctx, account)
}

func (s *session) order(ctx context.Context, account acme.Account, name string, replaces *x509.Certificate, solver *solver) (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	request, err := acmez.NewCSR(key, []string{name})
	if err != nil {
		return nil, err
	}
	parameters, err := acmez.OrderParametersFromCSR(account, request)
	if err != nil {
		return nil, err
	}
	directory, _ := s.GetDirectory(ctx) // register has fetched it
	if directory.RenewalInfo != "" {
		parameters.Replaces = replaces
	}
	library := acmez.Client{Client: s.Client, ChallengeSolvers: map[string]acmez.Solver{acme.ChallengeTypeTLSALPN01: solver}}
	chains, err := library.ObtainCertificate(ctx, parameters)
	problem, refused := errors.AsType[acme.Problem](err)
	if refused && parameters.Replaces != nil && !solver.used && s.held == 0 && problem.Type != acme.ProblemTypeRateLimited {
		// A CA may refuse to replace a certificate that another keeper's account has ordered.
		parameters.Replaces = nil
		chains, err = library.ObtainCertificate(ctx, parameters)
	}
	if err != nil {
		return nil, err
	}
	if len(chains) == 0 {
		return nil, errors.New("the ACME server sent no certificate")
	}
	return pairOf(name, chains[0].ChainPEM, key)
}

func pairOf(name string, chain []byte, key *ecdsa.PrivateKey) (*tls.Certificate, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(chain, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	if err == nil {
		err = pair.Leaf.VerifyHostname(name)
	}
	if err != nil {
		return nil, fmt.Errorf("the ACME server sent an unusable certificate: %w", err)
	}
	return &pair, nil
}

// solver implements acmez.Solver for TLS-ALPN-01.
type solver struct {
	present func(tls.Certificate) error
	used    bool
}

// Present has the nodes answer a challenge.
func (s *solver) Present(_ context.Context, challenge acme.Challenge) error {
	s.used = true
	proof, err := acmez.TLSALPN01ChallengeCert(challenge)
	if err != nil {
		return err
	}
	return s.present(*proof)
}

// CleanUp leaves the challenge to the reconciler, which also removes those of an interrupted leader.
func (s *solver) CleanUp(context.Context, acme.Challenge) error { return nil }

func (c *client) consult(ctx context.Context, issuer keeperapi.Issuer, leaf *x509.Certificate) (hint, error) {
	s := newSession(issuer)
	defer s.close()
	info, err := s.GetRenewalInfo(ctx, leaf)
	if errors.Is(err, acme.ErrUnsupported) {
		return hint{}, nil
	}
	h := hint{start: info.SuggestedWindow.Start, end: info.SuggestedWindow.End, renewAt: info.SelectedTime}
	if info.RetryAfter != nil {
		h.askAt = *info.RetryAfter
	}
	return h, err
}

// accountKey returns this keeper's key. With external account binding, all keepers derive one key from the binding's
// secret, because some CAs accept a binding for only one account.
func (c *client) accountKey(issuer keeperapi.Issuer) (*ecdsa.PrivateKey, error) {
	if issuer.EABKey != "" {
		raw, err := hkdf.Key(sha256.New, configitem.DecodeEABKey(issuer.EABKey), nil, "pushfleet ACME account "+issuer.EABKeyID, 32)
		if err != nil {
			return nil, err
		}
		return ecdsa.ParseRawPrivateKey(elliptic.P256(), raw)
	}
	der, err := os.ReadFile(c.keyFile)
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
	return key, durable.WriteFile(c.keyFile, der, 0o600)
}
