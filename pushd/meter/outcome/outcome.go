// Package outcome counts the client requests that succeed or are refused. It also estimates how many
// different clients are refused, which distinguishes an outage from a few clients that keep retrying.
package outcome

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/lockout"
	"github.com/pushfleet/pushfleet/internal/security/redact"
	"github.com/pushfleet/pushfleet/pushd/meter/traffic"
)

// periodLength is half the longest time that the recent counts cover.
const periodLength = 10 * time.Second

// Meter is safe for concurrent use, and its zero value is ready. Requests, applications and reasons
// must come from bounded sets, never from a client.
type Meter struct {
	// Fleet returns the names of this fleet. Any two of its nodes share one, and no other fleet has any of them. It may
	// be nil, and must be set before any other use.
	Fleet func() []string
	// Traffic ranks the users who report failures. The same holds for it.
	Traffic *traffic.Meter

	mu      sync.Mutex
	rows    map[key]*row
	rotated time.Duration
	periods uint32        // that have ended
	now     time.Duration // of the latest Sample

	failures map[pushdapi.SeriesKey]*failure
	admitted *logins
	attempts lockout.Log
	reports  *lastReports
	samples  sampleBudget
}

type key struct{ request, app string }

type row struct {
	total, refused    uint64
	previous, current period
	streak            streak
}

type period struct {
	succeeded      uint64
	refused        map[string]refusals // by reason
	clients, users *clientSet          // nil without refusals
}

type refusals struct {
	count uint64
	last  Client
}

// count adds a request to the total of its row, and returns the row.
func (m *Meter) count(k key) *row {
	if m.rows == nil {
		m.rows = map[key]*row{}
	}
	r := m.rows[k]
	if r == nil {
		r = &row{}
		m.rows[k] = r
	}
	r.total++
	return r
}

// Succeeded counts a successful request. app is empty for a client without an application.
func (m *Meter) Succeeded(request, app string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.count(key{request, app})
	r.current.succeeded++
	r.streak = streak{}
}

// Refused counts a refused request.
func (m *Meter) Refused(request, app, reason string, c Client) {
	bit, userBit := c.bit(), Client{User: c.User}.bit()
	fleetBit, hash := userBit, hashesOf(c)
	if c.Anonymous {
		fleetBit = Client{Addr: c.Addr}.bit()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.count(key{request, app})
	r.refused++
	m.fail(pushdapi.SeriesKey{Kind: request, App: app, Reason: reason}, c, hash)
	p := &r.current
	if p.clients == nil {
		p.clients, p.users, p.refused = &clientSet{}, &clientSet{}, map[string]refusals{}
	}
	p.clients.add(bit)
	if c.User != "" {
		p.users.add(userBit)
		r.streak.add(fleetBit, reason, m.rotated)
	}
	p.refused[reason] = refusals{p.refused[reason].count + 1, Client{Addr: c.Addr, Origin: c.Origin, Detail: c.Detail}}
}

// Sample returns the counts, sorted by request and application. It also expires old counts, so
// call it every second, with the time of a monotonic clock.
func (m *Meter) Sample(now time.Duration) (all []pushdapi.Outcome) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.now = now
	if now-m.rotated >= periodLength {
		m.rotated = now
		m.periods++
		for _, f := range m.failures {
			f.rotate()
		}
		for _, r := range m.rows {
			r.previous, r.current = r.current, period{}
			r.streak.expire(now)
		}
	}
	for k, r := range m.rows {
		all = append(all, r.describe(k))
	}
	slices.SortFunc(all, func(a, b pushdapi.Outcome) int {
		return cmp.Or(cmp.Compare(a.Request, b.Request), cmp.Compare(a.App, b.App))
	})
	return all
}

func (r *row) describe(k key) pushdapi.Outcome {
	o := pushdapi.Outcome{Request: k.request, App: k.app, Total: r.total, RefusedTotal: r.refused}
	if len(r.streak.users) > 0 {
		o.Streak, o.StreakReason = slices.Sorted(maps.Keys(r.streak.users)), r.streak.reason
	}
	byReason := map[string]refusals{}
	for _, p := range []*period{&r.previous, &r.current} {
		o.Succeeded += p.succeeded
		for reason, n := range p.refused {
			o.Refused += n.count
			byReason[reason] = refusals{byReason[reason].count + n.count, n.last}
		}
	}
	if o.Refused == 0 {
		return o
	}
	o.Reason = slices.MaxFunc(slices.Sorted(maps.Keys(byReason)), func(a, b string) int {
		return cmp.Compare(byReason[a].count, byReason[b].count)
	})
	o.Source = byReason[o.Reason].last.source()
	o.Detail = redact.Message(byReason[o.Reason].last.Detail)
	o.Clients = min(unionSize(r.previous.clients, r.current.clients), int64(o.Refused))
	o.Users = min(unionSize(r.previous.users, r.current.users), o.Clients)
	return o
}
