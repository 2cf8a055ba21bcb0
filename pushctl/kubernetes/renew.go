package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/pushfleet/pushfleet/internal/security/pki"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
)

const renewEvery = time.Minute

// renewer renews the certificates in Secrets. It acts beside every keeper, because keepers with expired
// certificates have no leader.
type renewer struct {
	cluster cluster
	ca      string // directory with tls.crt and tls.key
	secrets []string
	log     *slog.Logger
}

func (r *renewer) run(ctx context.Context) {
	for ctx.Err() == nil {
		for _, name := range r.secrets {
			if err := r.renew(ctx, name, time.Now()); err != nil && ctx.Err() == nil {
				r.log.Warn("cannot renew a certificate; retrying", "secret", name, "err", err)
			}
		}
		pause(ctx, renewEvery)
	}
}

// renew replaces a certificate that is not valid now, or has less than a third of its life left.
func (r *renewer) renew(ctx context.Context, name string, now time.Time) error {
	s, err := r.cluster.secret(ctx, name)
	if err != nil {
		return err
	}
	chain, err := pki.Parse(string(s.Data["tls.crt"]))
	if err != nil {
		return err
	}
	old := chain[0]
	if !now.Before(old.NotBefore) && old.NotAfter.Sub(now) > old.NotAfter.Sub(old.NotBefore)/3 {
		return nil
	}
	cert, certErr := textfile.ReadRaw(filepath.Join(r.ca, "tls.crt"))
	key, keyErr := textfile.ReadRaw(filepath.Join(r.ca, "tls.key"))
	if errors.Is(keyErr, fs.ErrNotExist) {
		return errors.New("the CA's key is missing: delete the two TLS Secrets, run helm upgrade, and restart all pods")
	}
	if err := errors.Join(certErr, keyErr); err != nil {
		return err
	}
	ca, err := pki.ImportCA(string(cert), string(key), now)
	if err != nil {
		return err
	}
	renewed, err := pki.Renew(ca, old, now)
	if err != nil {
		return err
	}
	s.Data = map[string][]byte{"tls.crt": []byte(renewed)}
	switch err := r.cluster.patchSecret(ctx, name, s); {
	case errors.Is(err, errChanged): // usually by another keeper's sidecar
		return nil
	case err != nil:
		return fmt.Errorf("update the Secret: %w", err)
	}
	r.log.Info("renewed a certificate", "secret", name)
	return nil
}
