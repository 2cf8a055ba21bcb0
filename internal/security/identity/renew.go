package identity

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/certstate"
	"github.com/pushfleet/pushfleet/internal/security/pki"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/timing/backoff"
	"github.com/pushfleet/pushfleet/internal/timing/pulse"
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
	// Address is the result of Dir.Advertised. If the certificate lacks it at the start, the host has moved.
	Address string
	// Gateway makes the host claim Address whenever a certificate lacks it. A copy of its disk may have moved it meanwhile.
	Gateway bool
	// Announced returns the revision that the keepers are at. While it is 0, for unknown, they are asked every few seconds.
	Announced func() uint64
	// Installed is called with the keepers' addresses after each new bundle; it may be nil.
	Installed func(keepers []string)
	// Tokens is for a shadow. It is called with the operators' tokens after each response of the leader, and with
	// none after the host was removed. It may be nil.
	Tokens func([]keeperapi.Token)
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
	state     State
	renewAt   time.Time
	validFrom time.Time // in the future after a fast clock was corrected
	moveTo    string    // Config.Address, until the certificate has it
}

// NewRenewer reads the directory.
func NewRenewer(cfg Config) (r *Renewer, err error) {
	r = &Renewer{cfg: cfg}
	if r.state, err = cfg.Dir.State(); err != nil {
		return nil, err
	}
	r.validFrom, r.renewAt = r.schedule()
	if !cfg.Dir.Covers(cfg.Address) {
		r.moveTo = cfg.Address
	}
	return r, nil
}

// Keepers returns the addresses of the keepers. Call it before Run.
func (r *Renewer) Keepers() []string {
	if survivor, _ := os.ReadFile(r.cfg.Dir.Path(SurvivorFile)); len(survivor) > 0 {
		return []string{string(survivor)}
	}
	return r.state.Keepers
}

// schedule returns when the installed certificate becomes valid and when it is due; zero times if it cannot be read.
func (r *Renewer) schedule() (validFrom, renewAt time.Time) {
	text, _ := os.ReadFile(r.cfg.Dir.Path(CertFile))
	certs, err := pki.Parse(string(text))
	if err != nil {
		return time.Time{}, time.Time{}
	}
	return certs[0].NotBefore, certs[0].NotBefore.Add(certs[0].NotAfter.Sub(certs[0].NotBefore) / 2)
}

// Describe adds a failing renewal to the state of the renewed certificate. r may be nil.
func (r *Renewer) Describe(c certstate.Certificate) certstate.Certificate {
	if r != nil && c.Failing == "" {
		if why := r.failing.Load(); why != nil {
			c.Failing = *why
		}
	}
	c.EndsWithCA = r != nil && r.endsWithCA(c.Expires)
	return c
}

// endsWithCA reports whether the installed certificate and its CA both expire at end.
func (r *Renewer) endsWithCA(end time.Time) bool {
	text, _ := os.ReadFile(r.cfg.Dir.Path(CertFile))
	certs, _ := pki.Parse(string(text))
	return len(certs) > 1 && certs[0].NotAfter.Equal(end) && certs[1].NotAfter.Equal(end)
}

// Run renews until ctx ends.
func (r *Renewer) Run(ctx context.Context) {
	var asked time.Time
	var seen uint64
	for failures := 0; ; {
		announced, since := r.cfg.Announced(), time.Since(asked)
		due := time.Now().After(r.renewAt) || time.Now().Before(r.validFrom)
		behind := announced != 0 && announced != r.state.Revision || r.moveTo != ""
		wait := askEvery
		switch {
		case behind && announced != seen || due && failures == 0:
			wait = 0
		case failures > 0:
			wait = backoff.Delay(failures, checkEvery, retryMax)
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
		case <-pulse.After(checkEvery):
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
		b, err := r.ask(ctx, &keeperapi.RenewRequest{Token: strings.TrimSpace(string(token)), Part: r.cfg.Part, Have: r.state.Revision, Due: due, Address: r.moveTo})
		r.passTokens(b, err)
		switch {
		case isRemoved(err) && r.cfg.Tokens == nil: // a shadow has no real clients, and keeps running
			return errors.Join(err, r.cfg.Dir.markRemoved())
		case err != nil:
			return err
		case b.Stale && (b.Cert == "" || b.Revision < r.state.Revision):
			return errors.New("the keepers have no leader")
		case b.Cert == "" && r.moveTo != "":
			return fmt.Errorf("the keepers know this host by another address than %s: run pushctl readdress on it", r.moveTo)
		case b.Cert == "":
			return nil
		}
		if err := r.cfg.Dir.Install(b); err != nil {
			return err
		}
		r.state.Revision, r.state.Keepers, due = b.Revision, b.Keepers, false
		r.validFrom, r.renewAt = r.schedule()
		if time.Now().After(r.renewAt) {
			r.renewAt = time.Now().Add(askEvery)
		}
		if r.cfg.Dir.Covers(r.moveTo) {
			r.moveTo = ""
		} else if r.cfg.Gateway && !r.cfg.Dir.Covers(r.cfg.Address) {
			r.moveTo = r.cfg.Address
		}
		if r.cfg.Installed != nil {
			r.cfg.Installed(r.Keepers())
		}
		r.cfg.Log.Info("certificate renewed", "revision", b.Revision, "keepers", b.Keepers)
	}
	return errors.New("the keepers have not yet confirmed the newly installed certificate")
}

func isRemoved(err error) bool {
	refusal, refused := errors.AsType[*keeperapi.Error](err)
	return refused && refusal.Code == keeperapi.CodeRemoved
}

func (r *Renewer) passTokens(b *keeperapi.Bundle, err error) {
	switch {
	case r.cfg.Tokens == nil:
	case isRemoved(err): // the host would not learn of revocations
		r.cfg.Tokens(nil)
	case err == nil && !b.Stale:
		r.cfg.Tokens(b.Tokens)
	}
}

func (r *Renewer) ask(ctx context.Context, request *keeperapi.RenewRequest) (*keeperapi.Bundle, error) {
	secure, err := tlsfile.Client(r.cfg.Dir.Path(CAFile))
	if err != nil {
		return nil, err
	}
	secure.ServerName = pki.KeeperName
	others := slices.DeleteFunc(slices.Clone(r.Keepers()), func(a string) bool { return a == r.cfg.Self })
	if r.moveTo != "" { // the host's own keeper has moved too
		others = slices.DeleteFunc(others, func(a string) bool {
			host, _, _ := net.SplitHostPort(a)
			return r.cfg.Dir.Covers(host)
		})
		if r.cfg.Local == nil {
			others = append(others, net.JoinHostPort(r.moveTo, keeperapi.Port))
		}
	}
	renew := func(addresses ...string) (*keeperapi.Bundle, error) {
		c := keeperapi.NewClient(addresses, keeperapi.ClientOptions{TLS: secure})
		defer c.Close()
		return c.Renew(ctx, *request)
	}
	b, err := renew(others...)
	if err != nil && r.cfg.Local != nil && !isRemoved(err) {
		return r.cfg.Local(ctx, request)
	}
	if err != nil || !b.Stale {
		return b, err
	}
	// A keeper without a leader responds from its own state. It may have been removed, while the others have a leader.
	if r.cfg.Local != nil {
		if current, err := r.cfg.Local(ctx, request); err == nil && !current.Stale {
			return current, nil
		}
	}
	for _, address := range others {
		current, err := renew(address)
		if isRemoved(err) || err == nil && !current.Stale {
			return current, err
		}
	}
	return b, nil
}
