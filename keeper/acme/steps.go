package acme

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/timing/backoff"
)

const (
	orderMax   = 3 * time.Minute
	consultMax = 15 * time.Second
	// Let's Encrypt allows five failed validations in an hour.
	retryMin = 4 * time.Minute
	retryMax = time.Hour
	// nodesMax is how long the nodes may refuse an item, for example while they open their TLS listeners.
	nodesMax  = time.Minute
	tidyPause = 5 * time.Second
	// The limits of the time between two requests for renewal information, and that time if the CA names none.
	consultPauseMin = time.Minute
	consultPauseMax = 24 * time.Hour
	consultPause    = 6 * time.Hour
)

// authority speaks to ACME servers.
type authority interface {
	// check returns why an issuer cannot be used.
	check(ctx context.Context, issuer keeperapi.Issuer) error
	// obtain orders a certificate. replaces may be nil. present returns when the nodes answer a challenge.
	obtain(ctx context.Context, d configitem.Domain, replaces *x509.Certificate, present func(tls.Certificate) error) (*tls.Certificate, error)
	// consult returns a hint whose askAt may be zero. A server without renewal information gives no window.
	consult(ctx context.Context, issuer keeperapi.Issuer, leaf *x509.Certificate) (hint, error)
}

// heldError is a refusal with a Retry-After.
type heldError struct {
	error
	pause time.Duration
}

func (m *Manager) take(ctx context.Context, s step) {
	switch s.action {
	case tidy:
		m.tidy(ctx)
	case order:
		m.order(ctx, s.domain)
	case consult:
		m.consult(ctx, s.domain)
	}
}

// write sets the items that a function derives from the current world.
func (m *Manager) write(ctx context.Context, derive func(*world) (Items, error)) error {
	m.writing.Lock()
	defer m.writing.Unlock()
	revision := m.c.Revision()
	items, err := derive(m.observe())
	if err != nil || len(items) == 0 {
		return err
	}
	return m.c.SetItems(ctx, items, revision)
}

// distribute is write, but tries again for nodesMax while the nodes are not ready.
func (m *Manager) distribute(ctx context.Context, what string, derive func(*world) (Items, error)) error {
	temporary := []keeperapi.Code{keeperapi.CodePreflight, keeperapi.CodeBusy, keeperapi.CodeUnknownKnob, keeperapi.CodeRevision}
	end := time.Now().Add(nodesMax)
	for {
		err := m.write(ctx, derive)
		if err == nil {
			return nil
		}
		refusal, ok := errors.AsType[*keeperapi.Error](err)
		if !ok || !slices.Contains(temporary, refusal.Code) || time.Now().After(end) || !pause(ctx) {
			return fmt.Errorf("distribute the %s: %w", what, err)
		}
	}
}

func (m *Manager) tidy(ctx context.Context) {
	err := m.write(ctx, func(w *world) (Items, error) {
		switch {
		case w.challenge:
			return Items{configitem.ACMEChallenge: nil}, nil
		case !w.unsaved && !slices.ContainsFunc(w.bundle, certificate.retired):
			return nil, nil
		}
		text, err := w.bundle.pruned(w.record, m.c.Now()).encode()
		return Items{configitem.Certificates: text}, err
	})
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil {
		m.tidyFailures = 0
		return
	}
	// Nodes refuse to give up the last certificate until they have closed their TLS listeners.
	m.world.tidyAfter = m.c.Now().Add(backoff.Delay(m.tidyFailures, tidyPause, retryMax))
	m.tidyFailures++
	m.c.Log.Info("cannot tidy the certificates for clients yet", "retry", m.world.tidyAfter, "err", err)
}

func (m *Manager) resumeTidying() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.world.tidyAfter, m.tidyFailures = time.Time{}, 0
}

// order obtains and distributes a certificate, and notes the outcome. It gives up as soon as the record changes for the domain.
func (m *Manager) order(ctx context.Context, d configitem.Domain) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { // ends with ctx
		for pause(ctx) {
			if !slices.Contains(m.observe().record, d) {
				cancel()
			}
		}
	}()
	pair, err := m.obtain(ctx, d)
	if err == nil {
		m.note(d, func(a *attempt) { a.spare = pair })
		err = m.install(ctx, d, *pair)
	}
	now := m.c.Now()
	switch {
	case err == nil:
		rest := min(retryMax, pair.Leaf.NotAfter.Sub(pair.Leaf.NotBefore)/6)
		m.note(d, func(a *attempt) { *a = attempt{restUntil: now.Add(rest)} })
		m.resumeTidying() // the nodes may have refused to give up their last certificate
		m.c.Log.Info("obtained a certificate for clients", "domain", d.Name, "expires", pair.Leaf.NotAfter)
	case ctx.Err() == nil:
		m.note(d, func(a *attempt) { a.fail(d.Issuer, err, now) })
		m.c.Log.Error("cannot obtain a certificate for clients", "domain", d.Name, "retry", m.observe().orderAt(d), "err", err)
	}
}

func (a *attempt) fail(issuer keeperapi.Issuer, err error, now time.Time) {
	a.issuer, a.err = issuer, err.Error()
	a.retryAt = now.Add(backoff.Delay(a.failures, retryMin, retryMax))
	a.failures++
	if held, ok := errors.AsType[*heldError](err); ok {
		a.heldUntil = now.Add(held.pause)
		a.err += "; the CA accepts no order before " + a.heldUntil.UTC().Format("2006-01-02 15:04:05 MST")
	}
}

func (m *Manager) obtain(ctx context.Context, d configitem.Domain) (*tls.Certificate, error) {
	w := m.observe()
	if spare := w.attempts[keyOf(d)].spare; spare != nil {
		halfLife := spare.Leaf.NotBefore.Add(spare.Leaf.NotAfter.Sub(spare.Leaf.NotBefore) / 2)
		if m.c.Now().Before(halfLife) {
			return spare, nil
		}
	}
	var replaces *x509.Certificate
	if c := w.current(d); c != nil {
		replaces = c.Leaf
	}
	ctx, cancel := context.WithTimeout(ctx, orderMax)
	defer cancel()
	return m.ca.obtain(ctx, d, replaces, func(proof tls.Certificate) error {
		return m.distribute(ctx, "challenge", func(*world) (Items, error) {
			text, err := bundle{{Certificate: proof}}.encode()
			return Items{configitem.ACMEChallenge: text}, err
		})
	})
}

func (m *Manager) install(ctx context.Context, d configitem.Domain, pair tls.Certificate) error {
	return m.distribute(ctx, "certificate", func(w *world) (Items, error) {
		switch {
		case !slices.Contains(w.record, d):
			return nil, errors.New("the record has changed")
		case m.c.Now().After(pair.Leaf.NotAfter):
			return nil, errors.New("it has expired already: check the keeper's clock")
		}
		text, err := w.bundle.install(labelled(pair, d.Directory, d.Name)).pruned(w.record, m.c.Now()).encode()
		return Items{configitem.Certificates: text}, err
	})
}

func (m *Manager) consult(ctx context.Context, d configitem.Domain) {
	w := m.observe()
	c := w.current(d)
	if c == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, consultMax)
	defer cancel()
	h, err := m.ca.consult(ctx, d.Issuer, c.Leaf)
	old, now := w.hints[c.SHA256], m.c.Now()
	switch {
	case err != nil:
		m.c.Log.Warn("cannot get renewal information; the certificate is renewed without it", "domain", d.Name, "err", err)
		h = old
		h.askAt = now.Add(retryMax)
	case h.start.Equal(old.start) && h.end.Equal(old.end):
		h.renewAt = old.renewAt // a new choice at each request would favour early times
	}
	if h.askAt.IsZero() {
		h.askAt = now.Add(consultPause)
	}
	h.askAt = now.Add(min(max(h.askAt.Sub(now), consultPauseMin), consultPauseMax))
	m.mu.Lock()
	defer m.mu.Unlock()
	m.world.hints[c.SHA256] = h
}
