package identity

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/pki"
	"github.com/pushfleet/pushfleet/internal/tlsfile"
)

const (
	checkEvery   = 250 * time.Millisecond // of Config.Announced
	retryMax     = 5 * time.Second
	askEvery     = time.Hour // without a reason, and after a certificate that is due at once because its CA ends
	failuresMax  = 3         // in a row, before they are reported
	rotationsMax = 8         // bundles that may follow each other in one attempt
)

// Config is what a Renewer needs.
type Config struct {
	Dir  Dir
	Part string // keeperapi.PartNode or PartKeeper
	// Announced returns the revision that the keepers are at. While it is 0, for unknown, they are asked every few seconds.
	Announced func() uint64
	// Installed is called with the keepers' addresses after each new bundle; it may be nil.
	Installed func(keepers []string)
	// Self and Local are for a keeper: its own address, which it does not ask, and the function that
	// it uses instead if no other keeper responds.
	Self  string
	Local func(context.Context, *keeperapi.RenewRequest) (*keeperapi.Bundle, error)
	Log   *slog.Logger
}

// Renewer replaces a certificate halfway through its life, and follows the fleet's CA and keepers.
type Renewer struct {
	cfg     Config
	failing atomic.Pointer[string]

	// of Run
	state   State
	renewAt time.Time
}

// NewRenewer reads the directory.
func NewRenewer(cfg Config) (r *Renewer, err error) {
	r = &Renewer{cfg: cfg}
	if r.state, err = cfg.Dir.State(); err != nil {
		return nil, err
	}
	r.renewAt = r.halfLife()
	return r, nil
}

// Keepers returns the addresses of the keepers. Call it before Run.
func (r *Renewer) Keepers() []string { return r.state.Keepers }

// halfLife returns when the installed certificate is due; the zero time if it cannot be read.
func (r *Renewer) halfLife() time.Time {
	text, _ := os.ReadFile(r.cfg.Dir.Path(CertFile))
	certs, err := pki.Parse(string(text))
	if err != nil {
		return time.Time{}
	}
	return certs[0].NotBefore.Add(certs[0].NotAfter.Sub(certs[0].NotBefore) / 2)
}

// Describe adds a failing renewal to the state of the renewed certificate. r may be nil.
func (r *Renewer) Describe(c tlsfile.Certificate) tlsfile.Certificate {
	if r != nil && c.Failing == "" {
		if why := r.failing.Load(); why != nil {
			c.Failing = *why
		}
	}
	return c
}

// Run renews until ctx ends.
func (r *Renewer) Run(ctx context.Context) {
	tick := time.NewTicker(checkEvery)
	defer tick.Stop()
	var asked time.Time
	var seen uint64
	for failures := 0; ; {
		announced, since := r.cfg.Announced(), time.Since(asked)
		due, behind := time.Now().After(r.renewAt), announced != 0 && announced != r.state.Revision
		wait := askEvery
		switch {
		case behind && announced != seen || due && failures == 0:
			wait = 0
		case failures > 0:
			wait = min(checkEvery<<min(failures, 8), retryMax)
		case behind || announced == 0 || seen == 0:
			wait = retryMax
		}
		if since >= wait {
			err := r.renew(ctx, due)
			asked, seen = time.Now(), announced
			if failures++; err == nil {
				failures = 0
				r.failing.Store(nil)
			} else if failures >= failuresMax && (due || behind) && ctx.Err() == nil {
				if r.failing.Swap(new(fmt.Sprint("automatic renewal is failing: ", err))) == nil {
					r.cfg.Log.Error("cannot renew the certificate; retrying", "dir", r.cfg.Dir, "err", err)
				}
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// renew installs bundles until the keepers have confirmed the installed one.
func (r *Renewer) renew(ctx context.Context, due bool) error {
	token, err := os.ReadFile(r.cfg.Dir.Path(TokenFile))
	if err != nil {
		return err
	}
	for range rotationsMax {
		b, err := r.ask(ctx, &keeperapi.RenewRequest{Token: strings.TrimSpace(string(token)), Part: r.cfg.Part, Have: r.state.Revision, Due: due})
		switch {
		case err != nil:
			return err
		case b.Stale && (b.Cert == "" || b.Revision < r.state.Revision):
			return errors.New("the keepers have no leader")
		case b.Cert == "":
			return nil
		}
		if err := r.cfg.Dir.Install(b); err != nil {
			return err
		}
		r.state.Revision, r.state.Keepers, due = b.Revision, b.Keepers, false
		if r.renewAt = r.halfLife(); time.Now().After(r.renewAt) {
			r.renewAt = time.Now().Add(askEvery)
		}
		if r.cfg.Installed != nil {
			r.cfg.Installed(b.Keepers)
		}
		r.cfg.Log.Info("certificate renewed", "revision", b.Revision, "keepers", b.Keepers)
	}
	return errors.New("the keepers have not yet confirmed the newly installed certificate")
}

func (r *Renewer) ask(ctx context.Context, request *keeperapi.RenewRequest) (*keeperapi.Bundle, error) {
	secure, err := tlsfile.Client(r.cfg.Dir.Path(CAFile))
	if err != nil {
		return nil, err
	}
	secure.ServerName = pki.KeeperName
	others := slices.DeleteFunc(slices.Clone(r.state.Keepers), func(a string) bool { return a == r.cfg.Self })
	c := keeperapi.NewClient(others, keeperapi.ClientOptions{TLS: secure})
	defer c.Close()
	b, err := c.Renew(ctx, *request)
	if no, refused := errors.AsType[*keeperapi.Error](err); err != nil && r.cfg.Local != nil && (!refused || no.Code != keeperapi.CodeRemoved) {
		return r.cfg.Local(ctx, request)
	}
	return b, err
}
