// Package acme gives each recorded domain a certificate from its recorded issuer. It runs in the leading keeper.
// The record, the certificates and the challenges are configuration items, so any node can answer a challenge.
// plan.go decides on the next step, steps.go takes it, and edit.go changes the record.
package acme

import (
	"bytes"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/timing/pulse"
)

// Author is the name under which the keepers change items for ACME.
const Author = "acme"

const checkEvery = 250 * time.Millisecond

// Items are configuration items by name. In a change, nil unsets an item.
type Items = map[string][]byte

// Versions are the contents of one item by scope.
type Versions = map[keeperapi.Scope][]byte

// Config is what a Manager needs.
type Config struct {
	// Item returns the fleet's version of an item, or nil.
	Item func(name string) []byte
	// Scoped returns the versions of an item that replace the fleet's on some nodes.
	Scoped func(name string) Versions
	// Earlier returns the replaced versions of an item that the keepers still have.
	Earlier func(name string) [][]byte
	// ChangedBy returns who changed an item last.
	ChangedBy func(name string) string
	Revision  func() uint64
	// SetItems changes items together, unless one has changed after a revision. It waits for the nodes.
	SetItems func(ctx context.Context, items Items, ifRev uint64) error
	// Suspended reports whether the fleet must not contact a CA. It may be nil.
	Suspended func() bool
	KeyFile   string // of this keeper's ACME account; created when first needed
	Now       func() time.Time
	Log       *slog.Logger
}

// Manager is safe for concurrent use.
type Manager struct {
	c  Config
	ca authority

	// writing is held from reading the items to changing them, so that no certificate arrives for a removed name.
	writing sync.Mutex

	mu           sync.Mutex
	world        world
	items        Items // the versions that world describes
	tidyFailures int
}

// New returns a manager; the leader calls Run.
func New(c Config) *Manager {
	return &Manager{c: c, ca: &client{keyFile: c.KeyFile}, world: world{attempts: map[attemptKey]attempt{}, hints: map[string]hint{}}}
}

// Status returns nil unless the fleet has a domain or a certificate. Only the leader's result is meaningful.
func (m *Manager) Status() *keeperapi.ACMEStatus {
	return m.observe().status(m.c.Now())
}

// Renew orders new certificates for all domains, as soon as their CAs allow it.
func (m *Manager) Renew() error {
	record := m.observe().record
	if len(record) == 0 {
		return &keeperapi.Error{Code: keeperapi.CodeNotFound, Message: "the fleet has no domain: run pushctl domain add NAME, or replace your own certificate with pushctl config set certificates"}
	}
	for _, d := range record {
		m.note(d, func(a *attempt) { a.requested, a.retryAt = true, time.Time{} })
	}
	return nil
}

// Run reconciles until ctx ends.
func (m *Manager) Run(ctx context.Context) {
	for pause(ctx) {
		if m.c.Suspended == nil || !m.c.Suspended() {
			m.take(ctx, m.observe().next(m.c.Now()))
		}
	}
}

// pause reports whether ctx is still active after a short wait.
func pause(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case <-pulse.After(checkEvery):
		return true
	}
}

// note changes what the leader remembers about the orders for a domain.
func (m *Manager) note(d configitem.Domain, change func(*attempt)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	a := m.world.attempts[keyOf(d)]
	change(&a)
	m.world.attempts[keyOf(d)] = a
}

// observe returns a copy of the current world.
func (m *Manager) observe() *world {
	m.mu.Lock()
	defer m.mu.Unlock()
	items := Items{}
	for _, name := range []string{configitem.ACME, configitem.Certificates, configitem.Settings} {
		items[name] = m.c.Item(name)
	}
	if !maps.EqualFunc(items, m.items, bytes.Equal) {
		m.load(items)
	}
	w := m.world
	w.challenge = m.c.Item(configitem.ACMEChallenge) != nil
	w.attempts, w.hints = maps.Clone(w.attempts), maps.Clone(w.hints)
	return &w
}

// load reads changed items, and forgets what no longer concerns them. It needs the lock.
func (m *Manager) load(items Items) {
	w := &m.world
	w.record, _ = configitem.ParseACME(items[configitem.ACME]) // the keepers store only valid documents
	stored := items[configitem.Certificates]
	current := migrate(stored, m.c.ChangedBy(configitem.Certificates), w.record)
	w.bundle = parseBundle(current).reclaim(w.record)
	w.unsaved = !bytes.Equal(current, stored)
	newListeners := !bytes.Equal(items[configitem.Settings], m.items[configitem.Settings])
	for key, a := range w.attempts {
		recorded := slices.ContainsFunc(w.record, func(d configitem.Domain) bool { return keyOf(d) == key })
		switch {
		case !recorded && m.c.Now().Before(a.heldUntil):
			w.attempts[key] = attempt{err: a.err, heldUntil: a.heldUntil}
		case !recorded:
			delete(w.attempts, key)
		case newListeners:
			a.retryAt = time.Time{}
			w.attempts[key] = a
		}
	}
	maps.DeleteFunc(w.hints, func(sum string, _ hint) bool {
		return !slices.ContainsFunc(w.bundle, func(c certificate) bool { return c.SHA256 == sum })
	})
	m.items = items
}
