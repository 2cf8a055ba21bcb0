// Package credentials opens a node's certificates, reports on them and on its keys for client tokens, and checks those
// of a successor.
package credentials

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"time"

	"github.com/pushfleet/pushfleet/internal/security/certstate"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/control/distributed"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// The flags that stand for each use of TLS in reports and in an upgrade.
const (
	clientTLS = "--tls-cert"
	apiTLS    = "--api-tls-cert"
	natsTLS   = "--nats-tls-cert"
	natsCA    = "--nats-tls-ca"
)

// TLSFiles are the TLS files other than those for clients, which are configuration items.
type TLSFiles struct {
	cfg  *config.Config
	api  *tlsfile.Source // nil unless configured
	nats *tlsfile.Source // likewise; only for checks and reports, because each connection reads the files itself
}

// OpenTLSFiles reads and checks the configured files.
func OpenTLSFiles(cfg *config.Config, log *slog.Logger) (f *TLSFiles, err error) {
	f = &TLSFiles{cfg: cfg}
	if api := &cfg.API; api.On() && api.TLS() {
		f.api, err = tlsfile.Open(tlsfile.Files{Cert: api.Cert, Key: api.Key}, log)
		if err != nil {
			return nil, fmt.Errorf("api: %w", err)
		}
	}
	if fleet := &cfg.Fleet; fleet.NATSCA != "" || fleet.NATSCert != "" {
		f.nats, err = tlsfile.Open(tlsfile.Files{CA: fleet.NATSCA, Cert: fleet.NATSCert, Key: fleet.NATSKey, NoPair: fleet.NATSCert == "", Client: true}, log)
		if err != nil {
			return nil, fmt.Errorf("external NATS: %w", err)
		}
	}
	return f, nil
}

// API returns the configuration of the API listener, or nil if it has no TLS.
func (f *TLSFiles) API() *tls.Config {
	if f.api == nil {
		return nil
	}
	return f.api.Server(nil)
}

// Describe returns the state of the files for the node's stats. renewer may be nil.
func (f *TLSFiles) Describe(renewer *identity.Renewer) (all []certstate.Certificate) {
	if f.api != nil {
		all = append(all, renewer.Describe(f.api.Describe(apiTLS)))
	}
	if f.cfg.Fleet.NATSCert != "" {
		all = append(all, f.nats.Describe(natsTLS))
	} else if f.cfg.Fleet.NATSCA != "" {
		all = append(all, f.nats.Describe(natsCA))
	}
	return all
}

// inUse returns the certificates and the PEM text of the CAs for one use of TLS.
func (f *TLSFiles) inUse(items *distributed.Items, flag string) ([]tls.Certificate, []byte) {
	switch {
	case flag == clientTLS:
		items.ReloadTLS()
		return items.Certificates.Get(), items.ClientCA.Get()
	case flag == apiTLS && f.api != nil:
		return f.api.Loaded()
	case flag == natsTLS && f.nats != nil:
		return f.nats.Loaded()
	}
	return nil, nil
}

// Introduce describes the certificates in use to a successor.
func (f *TLSFiles) Introduce(items *distributed.Items) (all []handover.TLS) {
	for _, flag := range []string{clientTLS, apiTLS, natsTLS} {
		certs, ca := f.inUse(items, flag)
		t := handover.TLS{Flag: flag, ValidCA: tlsfile.CheckRoots(ca, time.Now()) == nil}
		for _, c := range certs {
			t.Leaves = append(t.Leaves, c.Leaf.Raw)
		}
		all = append(all, t)
	}
	return all
}

// CheckTakeover applies the checks of a reload to the change from a predecessor's certificates to those of this process.
func (f *TLSFiles) CheckTakeover(items *distributed.Items, previous []handover.TLS) error {
	for _, before := range previous {
		var inUse []tls.Certificate
		for _, der := range before.Leaves {
			leaf, err := x509.ParseCertificate(der)
			if err == nil {
				inUse = append(inUse, tls.Certificate{Leaf: leaf})
			}
		}
		purpose := tlsfile.Files{Client: before.Flag == natsTLS}
		certs, ca := f.inUse(items, before.Flag)
		if before.Flag == clientTLS && len(certs) > 0 {
			purpose.Hosts = f.cfg.TLSHosts()
		}
		if err := purpose.CheckReplacement(inUse, certs); err != nil {
			return fmt.Errorf("%s: %w", before.Flag, err)
		}
		if err := tlsfile.CheckRoots(ca, time.Now()); err != nil && before.ValidCA && ca != nil {
			return fmt.Errorf("the CA list that is used with %s: %w", before.Flag, err)
		}
	}
	return nil
}
