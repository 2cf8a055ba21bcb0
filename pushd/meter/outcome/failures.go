package outcome

import (
	"hash/maphash"
	"net/netip"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/redact"
)

// failure counts one reason for which one kind of request fails.
type failure struct {
	total uint64
	users [3]pushdapi.Numbers // a sketch for each period, the current one first
	last  Client
}

// Failed counts a failure that is not part of a success rate.
func (m *Meter) Failed(kind, app, reason string, c Client) {
	hash := c.fleetHash()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fail(pushdapi.SeriesKey{Kind: kind, App: app, Reason: reason}, c, hash)
}

func (m *Meter) fail(k pushdapi.SeriesKey, c Client, hash uint32) {
	if m.failures == nil {
		m.failures = map[pushdapi.SeriesKey]*failure{}
	}
	f := m.failures[k]
	if f == nil {
		f = &failure{}
		m.failures[k] = f
	}
	f.total++
	f.last = Client{Addr: c.Addr, Origin: c.Origin, Detail: c.Detail}
	if c.User != "" || m.admitted.has(c.Addr) {
		f.users[0] = pushdapi.AddToSketch(f.users[0], hash)
	}
}

// Failures returns the total of each reason, in no particular order.
func (m *Meter) Failures() (all []pushdapi.Series) {
	m.mu.Lock()
	for k, f := range m.failures {
		s := pushdapi.Series{SeriesKey: k, Total: f.total, Source: f.last.source(), Detail: f.last.Detail}
		for _, users := range f.users {
			s.Users = pushdapi.AddToSketch(s.Users, users...)
		}
		all = append(all, s)
	}
	m.mu.Unlock()
	for i := range all {
		all[i].Detail = redact.Message(all[i].Detail)
	}
	return all
}

// Admitted notes that a client has connected from an address. Later failures from there count as those of one user,
// even if they name none.
func (m *Meter) Admitted(addr netip.Addr) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.admitted == nil {
		m.admitted = &addresses{seed: maphash.MakeSeed()}
	}
	slot, tag := m.admitted.find(addr)
	*slot = tag
}

// addresses remembers recent addresses in 32 KiB. A new address may displace an old one.
type addresses struct {
	seed maphash.Seed
	tags [1 << 14]uint16
}

func (a *addresses) find(addr netip.Addr) (slot *uint16, tag uint16) {
	hash := maphash.Comparable(a.seed, addr.As16())
	return &a.tags[hash%uint64(len(a.tags))], uint16(hash>>48) | 1
}

func (a *addresses) has(addr netip.Addr) bool {
	if a == nil {
		return false
	}
	slot, tag := a.find(addr)
	return *slot == tag
}
