// Package acme obtains and renews the certificate for clients from an ACME server. It runs in the leading keeper.
// Challenges and certificates reach the nodes as configuration items, so any node can answer a challenge.
package acme

import (
	"bytes"
	"context"
	"log/slog"
	"reflect"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/backoff"
	"github.com/pushfleet/pushfleet/internal/configitem"
	"github.com/pushfleet/pushfleet/internal/keeperapi"
)

const (
	checkEvery = 250 * time.Millisecond
	orderMax   = 3 * time.Minute
	// Let's Encrypt allows five failed validations in an hour.
	retryMin = 4 * time.Minute
	retryMax = time.Hour
)

// Config is what a Manager needs.
type Config struct {
	// Item returns the fleet's version of an item, or nil.
	Item func(name string) []byte
	// SetItems changes items together, and returns when the nodes have applied them. nil unsets an item.
	SetItems func(ctx context.Context, items map[string][]byte) error
	KeyFile  string // of this keeper's ACME account; created when first needed
	Now      func() time.Time
	Log      *slog.Logger
}

// Manager is safe for concurrent use.
type Manager struct {
	c     Config
	spare spare // belongs to Run

	mu           sync.Mutex
	status       keeperapi.ACMEStatus
	item, bundle []byte                 // the versions of the items that status describes
	wanted       *configitem.ACMEConfig // nil without the item
	failures     int
}

// New returns a manager; the leader calls Run.
func New(c Config) *Manager { return &Manager{c: c} }

// Status returns nil unless the item is set. Only the leader's result is meaningful.
func (m *Manager) Status() *keeperapi.ACMEStatus {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.refresh()
	if m.wanted == nil {
		return nil
	}
	return new(m.status)
}

// Renew orders a certificate now, unless an order is in progress.
func (m *Manager) Renew() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.refresh()
	if m.wanted == nil {
		return &keeperapi.Error{Code: keeperapi.CodeNotFound, Message: "the fleet has no domain: run pushctl init --domain NAME, or replace your own certificate with pushctl config set certificates"}
	}
	m.status.Busy = true
	return nil
}

// refresh starts afresh if one of the items has changed. It needs the lock.
func (m *Manager) refresh() {
	item, bundle := m.c.Item(configitem.ACME), m.c.Item(configitem.Certificates)
	if bytes.Equal(item, m.item) && bytes.Equal(bundle, m.bundle) {
		return
	}
	m.item, m.bundle, m.failures = item, bundle, 0
	m.wanted, _ = configitem.ParseACME(item) // the keepers store only valid documents
	if m.wanted == nil {
		m.status = keeperapi.ACMEStatus{}
		return
	}
	m.status = keeperapi.ACMEStatus{Domains: m.wanted.Domains, Busy: m.status.Busy}
	if leaf := covering(bundle, m.wanted.Domains); leaf != nil {
		m.status.Serial = leaf.SerialNumber.Text(16)
		m.status.Expires = keeperapi.TimeOf(leaf.NotAfter)
		m.status.Next = keeperapi.TimeOf(leaf.NotAfter.Add(-leaf.NotAfter.Sub(leaf.NotBefore) / 3))
	}
}

// Run orders a certificate whenever none has a third of its life left, until ctx ends.
func (m *Manager) Run(ctx context.Context) {
	for pause(ctx) {
		wanted := m.begin()
		if wanted == nil {
			continue
		}
		err := m.order(ctx, wanted)
		m.finish(wanted, err, ctx.Err() != nil)
	}
}

// pause reports whether ctx is still active after a short wait.
func pause(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(checkEvery):
		return true
	}
}

// begin returns nil unless an order is due.
func (m *Manager) begin() *configitem.ACMEConfig {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.refresh()
	if m.wanted == nil || !m.status.Busy && keeperapi.TimeOf(m.c.Now()) < m.status.Next {
		return nil
	}
	m.status.Busy = true
	return m.wanted
}

func (m *Manager) finish(ordered *configitem.ACMEConfig, err error, interrupted bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.refresh()
	m.status.Busy = false
	switch {
	case interrupted || !reflect.DeepEqual(ordered, m.wanted):
	case err == nil:
		m.status.Next = max(m.status.Next, keeperapi.TimeOf(m.c.Now().Add(retryMax))) // a wrong clock must not cause a flood of orders
		m.c.Log.Info("obtained a certificate for clients", "domains", ordered.Domains, "expires", m.status.Expires.Go())
	default:
		m.status.Error = err.Error()
		m.status.Next = keeperapi.TimeOf(m.c.Now().Add(backoff.Delay(m.failures, retryMin, retryMax)))
		m.failures++
		m.c.Log.Error("cannot obtain a certificate for clients", "domains", ordered.Domains, "retry", m.status.Next.Go(), "err", err)
	}
}
