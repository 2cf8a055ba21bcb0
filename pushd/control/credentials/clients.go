package credentials

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/security/redact"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/control/distributed"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/tlsconn"
)

// NewClientServer returns the TLS server for clients. The operator's ticket secret, unless it is nil, takes the place
// of c.TicketKeys.
func NewClientServer(c tlsconn.ServerConfig, secret *tlsfile.Tickets, items *distributed.Items) *tlsconn.Server {
	if secret != nil {
		c.TicketKeys = func(now time.Time) [][32]byte { return secret.Current(now).Keys() }
	}
	c.Refresh = items.ReloadTLS
	c.Failing = func() error { return cmp.Or(slices.Concat(items.ClientCA.Failing(), items.Certificates.Failing())...) }
	return tlsconn.NewServer(c)
}

// NameProblem returns nil unless clients are locked out by a certificate for other names. A fleet with domains
// serves only those, so a removed domain is no problem.
func NameProblem(clients *tlsconn.Server, domains configitem.Domains) *pushdapi.Problem {
	name, handshakes := clients.UncoveredName()
	if name == "" || domains != nil && domains.Find(name) == nil {
		return nil
	}
	return &pushdapi.Problem{Code: pushdapi.ProblemCertificateName, Message: fmt.Sprintf(
		"no certificate covers %.253q, so the last %d clients could not connect; install a certificate for that name, or run pushctl config rollback certificates", name, handshakes)}
}

// DescribeAuth reports how the node authenticates clients. tokens is nil if it accepts none.
func DescribeAuth(cfg *config.Config, items *distributed.Items, tokens *auth.JWT) pushdapi.Auth {
	a := pushdapi.Auth{Mode: cfg.Auth}
	if tokens == nil {
		return a
	}
	a.Audience, a.Issuer = cfg.JWT.Audience, cfg.JWT.Issuer
	if a.Audience == "" && len(cfg.JWT.Audiences) > 0 {
		a.Audience = cfg.JWT.Audiences[0]
	}
	if file := cfg.JWT.HS256SecretFile; file != "" && !items.TokenSecret.FromKeepers() {
		a.SecretFile = file
		if !filepath.IsAbs(file) {
			a.SecretFile, _ = filepath.Abs(file)
		}
	}
	a.Keys, a.Failing = tokens.State()
	a.WithoutIAT = tokens.WithoutIAT()
	for _, err := range slices.Concat(items.TokenSecret.Failing(), items.TokenKeys.Failing()) {
		a.Failing = append(a.Failing, err.Error())
	}
	for i, text := range a.Failing {
		a.Failing[i] = redact.Text(text)
	}
	return a
}

// TeeSecretFile returns "" unless the node is a joined shadow. The secret in any other node's configuration could
// also be valid in production, so it must not leave the node.
func TeeSecretFile(cfg *config.Config) string {
	if !cfg.JoinedShadow() {
		return ""
	}
	return identity.Dir(cfg.Keeper.IdentityDir).Path(identity.TeeSecretFile)
}
