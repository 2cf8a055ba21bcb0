package identity

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/system/durable"
)

// OnStandby reports whether the directory belongs to a keeper that is waiting for its role.
func (d Dir) OnStandby() bool {
	_, err := os.Stat(d.Path(StandbyFile))
	return d != "" && err == nil
}

// AwaitRole follows the fleet's CA and keepers until the host has the keeper's role, and then installs the keeper's
// certificate. It returns ErrRemoved if the host is removed first, and the error of ctx when ctx ends.
func (d Dir) AwaitRole(ctx context.Context, log *slog.Logger) error {
	r, err := NewRenewer(Config{Dir: d, Part: keeperapi.PartStandby, Log: log})
	if err != nil {
		return err
	}
	for failures := 0; d.OnStandby(); {
		wait, err := r.askForRole(ctx)
		if isRemoved(err) {
			return errors.Join(ErrRemoved, d.markRemoved())
		}
		if failures++; err == nil {
			failures = 0
		} else if failures == failuresMax && ctx.Err() == nil {
			log.Warn("cannot ask the keepers for this host's role, so it is not a spare; retrying", "err", err)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(wait):
		}
	}
	return nil
}

// askForRole makes one request, and returns how long to wait after it.
func (r *Renewer) askForRole(ctx context.Context) (time.Duration, error) {
	d := r.cfg.Dir
	token, err := os.ReadFile(d.Path(TokenFile))
	if err != nil {
		return retryMax, err
	}
	b, err := r.ask(ctx, &keeperapi.RenewRequest{Token: strings.TrimSpace(string(token)), Part: r.cfg.Part, Have: r.state.Revision})
	if err != nil {
		return time.Second, err
	}
	wait := max(time.Second, time.Duration(b.AskAfterMS)*time.Millisecond)
	switch {
	case b.Cert != "":
		if err = d.takeRole(b); err == nil {
			return 0, nil
		}
	case !b.Stale && b.Revision != r.state.Revision:
		if err = d.write(b); err == nil {
			r.state.Revision, r.state.Keepers, wait = b.Revision, b.Keepers, 0 // the next request confirms it
		}
	}
	return wait, err
}

func (d Dir) takeRole(b *keeperapi.Bundle) error {
	if b.BackupPassphrase != "" {
		if err := durable.WriteFile(d.Path(PassphraseFile), []byte(b.BackupPassphrase), 0o600); err != nil {
			return err
		}
	}
	if err := d.Install(b); err != nil {
		return err
	}
	return errors.Join(os.Remove(d.Path(StandbyFile)), durable.SyncDir(string(d)))
}

// HasKeeper reports whether the installed bundle lists this host among the keepers.
func (d Dir) HasKeeper() bool { return len(d.keepersToAsk(true)) > 0 }
