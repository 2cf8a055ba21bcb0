package outcome

import (
	"hash/maphash"
	"net/netip"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/lockout"
)

// Before its login, a client can claim any name. It therefore counts by its address, unless several users share that
// address, as behind a proxy. The name then counts if its user has logged in from there, or if no new user gets in from
// there any more, which a forger cannot cause. Requests without a name from unknown addresses are those of scanners.

// isStranger reports whether a login is refused for a token that nobody vouches for, such as one of another
// installation. Its name counts only if that user has logged in from the same address, or if nobody at all has got in.
func (m *Meter) isStranger(k pushdapi.SeriesKey, c Client) bool {
	invalid := k.Kind == pushdapi.RequestConnect && slices.Contains([]string{"signature", "algorithm", "claims"}, k.Reason)
	return invalid && m.admitted != nil && !m.admitted.has(login{addr: c.Addr.As16(), user: c.User})
}

// Admitted notes that a user has logged in from an address.
func (m *Meter) Admitted(addr netip.Addr, user string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.admitted == nil {
		m.admitted = &logins{seed: maphash.MakeSeed()}
	}
	address, pair := login{addr: addr.As16()}, login{addr: addr.As16(), user: user}
	further := m.admitted.has(address) && !m.admitted.has(pair)
	m.admitted.add(pair) // first, so that it displaces no fact about its own address
	m.admitted.add(address)
	if further {
		m.admitted.add(login{addr: addr.As16(), shared: true})
		m.admitted.add(login{addr: addr.As16(), period: m.periods + 1})
	}
}

// Attempted notes a login or a return for the fleet's list of users. Refused notes the refusals.
func (m *Meter) Attempted(app string, a lockout.Attempt) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.attempts.Add(app, a)
}

// Attempts is lockout.Log.Report.
func (m *Meter) Attempts(now time.Duration) lockout.Report {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.attempts.Report(now)
}

// hashes are the two ways in which a client can count, the same on all nodes.
type hashes struct{ name, address uint32 }

func hashesOf(c Client) hashes { return hashes{c.FleetHash(), Client{Addr: c.Addr}.hash()} }

// identify returns the hash under which a failure counts a user. The caller holds m.mu.
func (m *Meter) identify(k pushdapi.SeriesKey, c Client, h hashes) (hash uint32, isUser bool) {
	addr := c.Addr.As16()
	switch {
	case k.OutlastsConnection() || c.Polls: // these clients are often away
		return h.name, c.User != ""
	case slices.Contains(pushdapi.UnservedKinds(), k.Kind): // package service knows who is still affected
		return 0, false
	case !isBeforeLogin(k.Kind):
		return h.name, c.User != ""
	case c.User == "":
		return h.address, m.admitted.has(login{addr: addr}) || isOfRealClients(k.Reason)
	case m.admitted == nil || k.Reason == "expired" || k.Reason == "claims": // nobody has got in yet, or the name has a valid signature
		return h.name, true
	case m.admitted.has(login{addr: addr, shared: true}) && (m.admitted.has(login{addr: addr, user: c.User}) || !m.admitsNewUsers(addr)):
		return h.name, true
	}
	return h.address, true
}

// admitsNewUsers reports whether a further user has logged in from an address in the last 10 to 20 s.
func (m *Meter) admitsNewUsers(addr [16]byte) bool {
	return m.admitted.has(login{addr: addr, period: m.periods + 1}) || m.periods > 0 && m.admitted.has(login{addr: addr, period: m.periods})
}

func isBeforeLogin(kind string) bool {
	return slices.Contains([]string{pushdapi.RequestConnect, pushdapi.RequestTLS, pushdapi.RequestCORS, pushdapi.RequestInvalid, pushdapi.RequestBlocked, pushdapi.RequestSlowLogin}, kind)
}

// isOfRealClients reports whether scanners rarely cause a reason, although it comes without a user's name.
func isOfRealClients(reason string) bool {
	return slices.Contains([]string{"refused", "max_conns", "tls_busy", "busy", "app_full", "unknown_app", "cross_origin"}, reason)
}

// login is a fact about an address: that it has logged in, as a user, or as several users.
type login struct {
	addr   [16]byte
	user   string
	shared bool
	period uint32 // in which a further user has logged in; Meter.periods plus 1
}

// logins remembers recent logins in 256 KiB. A new login may displace an old one.
type logins struct {
	seed maphash.Seed
	tags [1 << 16]uint32
}

func (l *logins) find(fact login) (slot *uint32, tag uint32) {
	hash := maphash.Comparable(l.seed, fact)
	return &l.tags[hash%uint64(len(l.tags))], uint32(hash>>32) | 1
}

func (l *logins) add(fact login) {
	slot, tag := l.find(fact)
	*slot = tag
}

func (l *logins) has(fact login) bool {
	if l == nil {
		return false
	}
	slot, tag := l.find(fact)
	return *slot == tag
}
