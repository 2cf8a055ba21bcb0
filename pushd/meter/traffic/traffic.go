// Package traffic counts messages, refused calls and closed connections by name, in bounded memory.
package traffic

import (
	"context"
	"hash/maphash"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/metrics/decay"
	"github.com/pushfleet/pushfleet/internal/security/redact"
)

// Names that stand in for a token's name. No token can have them.
const (
	NoToken      = "(none)"    // a local caller, or a request without a token
	UnknownToken = "(unknown)" // a secret that the node does not know
	otherTokens  = "(other)"   // all that find the table full
)

// rowsMax limits the rows of tokens, and those of refusals. A fleet has up to 1,000 tokens.
const rowsMax = 2048

const detailMax = 300 // bytes

// Meter holds the counts. It is safe for concurrent use, and a nil Meter counts nothing.
type Meter struct {
	began time.Time
	seed  maphash.Seed

	mu       sync.Mutex
	tokens   map[key]*counter
	refusals map[key]*counter
	details  map[key]string      // of the refusals
	extra    map[string]uint64   // by token; see WeighRefusal
	rankings map[string]*ranking // by kind; made on first use
}

type key struct{ token, code string }

type counter struct {
	rate  decay.Rate
	total uint64
	extra uint64 // see pushdapi.TrafficRow
}

// New returns an empty meter.
func New() *Meter {
	return &Meter{began: time.Now(), seed: maphash.MakeSeed(), tokens: map[key]*counter{}, refusals: map[key]*counter{}, details: map[key]string{},
		extra: map[string]uint64{}, rankings: map[string]*ranking{}}
}

type contextKey struct{}

// With returns a context whose requests are counted by m.
func With(ctx context.Context, m *Meter) context.Context {
	return context.WithValue(ctx, contextKey{}, m)
}

// From returns the meter of a request's context, or nil.
func From(ctx context.Context) *Meter {
	m, _ := ctx.Value(contextKey{}).(*Meter)
	return m
}

func (m *Meter) now() uint32 { return uint32(time.Since(m.began).Milliseconds()) }

func (c *counter) add(now uint32, n int) {
	c.rate.Add(now, uint64(n))
	c.total += uint64(n)
}

// Published counts n messages of a token.
func (m *Meter) Published(token string, n int) {
	if m != nil && n > 0 {
		m.add(m.tokens, key{token: token}, n)
	}
}

// Refused counts a call, or a line of a stream, that was refused with an error code, and keeps the latest message.
func (m *Meter) Refused(token, code, message string) {
	if m == nil {
		return
	}
	m.add(m.refusals, key{token, code}, 1)
	m.mu.Lock()
	defer m.mu.Unlock()
	if k := (key{token, code}); m.refusals[k] != nil {
		detail := message[:min(len(message), detailMax)]
		if m.details[k] != detail {
			m.details[k] = strings.Clone(detail)
		}
		m.refusals[k].extra += m.extra[token]
	}
	delete(m.extra, token)
}

// WeighRefusal says that a call that is about to be Refused has n messages. Success rates count accepted messages,
// so they must count refused messages too.
func (m *Meter) WeighRefusal(token string, n int) {
	if m != nil && n > 1 {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.extra[token] += uint64(n - 1)
	}
}

func (m *Meter) add(table map[key]*counter, k key, n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := table[k]
	if c == nil && len(table) >= rowsMax {
		k.token = otherTokens
		c = table[k]
	}
	if c == nil {
		c = new(counter)
		table[k] = c
	}
	c.add(m.now(), n)
}

// Group counts a message to a group. It does not keep name, and an empty name counts nothing.
func (m *Meter) Group(name []byte) {
	if m == nil || len(name) == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rank(pushdapi.TrafficGroups, name, m.now(), 1)
}

// Sent counts n messages to a user and to an application. Either name may be empty.
func (m *Meter) Sent(user []byte, app string, n int) {
	if m == nil || len(user)+len(app) == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.now()
	m.rank(pushdapi.TrafficUsers, user, now, n)
	m.rank(pushdapi.TrafficApps, []byte(app), now, n)
}

// Closed counts a connection that has ended. user and app may be empty.
func (m *Meter) Closed(user, app string, from netip.Addr) {
	if m == nil {
		return
	}
	var room [64]byte
	address := from.AppendTo(room[:0])
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.now()
	m.rank(pushdapi.TrafficUserCloses, []byte(user), now, 1)
	m.rank(pushdapi.TrafficAppCloses, []byte(app), now, 1)
	m.rank(pushdapi.TrafficAddressCloses, address, now, 1)
}

// Reported counts a failure that a user's client has reported. user may be empty.
func (m *Meter) Reported(user string) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rank(pushdapi.TrafficUserReports, []byte(user), m.now(), 1)
}

func (m *Meter) rank(of string, name []byte, now uint32, n int) {
	if len(name) == 0 {
		return
	}
	r := m.rankings[of]
	if r == nil {
		r = new(ranking)
		m.rankings[of] = r
	}
	r.add(maphash.Bytes(m.seed, name), name, now, n)
}

// Refusals returns the refusals that show a fault of a back end. It leaves out those that scanners cause without a
// token, and queries for something that does not exist.
func (m *Meter) Refusals() (backEnds []pushdapi.TrafficRow) {
	for _, r := range m.Rows(pushdapi.TrafficRefusals) {
		r.Detail = redact.Message(r.Detail)
		isStranger := r.Name == NoToken && (r.Code == "token" || r.Code == "method") || r.Code == "not_found"
		if !isStranger {
			backEnds = append(backEnds, r)
		}
	}
	return backEnds
}

// Rows returns the rows of one of pushdapi.TrafficKinds, in no particular order.
func (m *Meter) Rows(of string) []pushdapi.TrafficRow {
	rows := []pushdapi.TrafficRow{}
	if m == nil {
		return rows
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.now()
	add := func(name, code string, c *counter) {
		r := c.rate.Read(now)
		rows = append(rows, pushdapi.TrafficRow{Name: name, Code: code, Rate: pushdapi.Windows{S1: r[0], S10: r[1], S100: r[2]}, Total: c.total, Extra: c.extra, Detail: m.details[key{name, code}]})
	}
	for k, c := range map[string]map[key]*counter{pushdapi.TrafficTokens: m.tokens, pushdapi.TrafficRefusals: m.refusals}[of] {
		add(k.token, k.code, c)
	}
	r := m.rankings[of]
	if r == nil {
		return rows
	}
	for i := range r {
		for k := range r[i] {
			if t := &r[i][k]; t.total > 0 {
				add(string(t.name), "", &t.counter)
			}
		}
	}
	return rows
}
