// Package traffic counts calls of the server API by token, group and error code, in bounded memory.
package traffic

import (
	"context"
	"hash/maphash"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/decay"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

// Names that stand in for a token's name. No token can have them.
const (
	NoToken      = "(none)"    // a local caller, or a request without a token
	UnknownToken = "(unknown)" // a secret that the node does not know
	otherTokens  = "(other)"   // all that find the table full
)

// rowsMax limits the rows of tokens, and those of refusals. A fleet has up to 1,000 tokens.
const rowsMax = 2048

// Groups are tracked in a table of buckets. A new group replaces the quietest group of its bucket,
// so busy groups stay however many others pass through.
const (
	groupBuckets = 256
	groupWays    = 4
)

// Meter holds the counts. It is safe for concurrent use, and a nil Meter counts nothing.
type Meter struct {
	began time.Time
	seed  maphash.Seed

	mu       sync.Mutex
	tokens   map[key]*counter
	refusals map[key]*counter
	groups   *[groupBuckets][groupWays]group // nil before the first message to a group
}

type key struct{ token, code string }

type counter struct {
	rate  decay.Rate
	total uint64
}

type group struct {
	name []byte
	counter
}

// New returns an empty meter.
func New() *Meter {
	return &Meter{began: time.Now(), seed: maphash.MakeSeed(), tokens: map[key]*counter{}, refusals: map[key]*counter{}}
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

// Refused counts a call, or a line of a stream, that was refused with an error code.
func (m *Meter) Refused(token, code string) {
	if m != nil {
		m.add(m.refusals, key{token, code}, 1)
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
	if m.groups == nil {
		m.groups = new([groupBuckets][groupWays]group)
	}
	now, bucket := m.now(), &m.groups[maphash.Bytes(m.seed, name)%groupBuckets]
	for i := range bucket {
		if string(bucket[i].name) == string(name) {
			bucket[i].add(now, 1)
			return
		}
	}
	quietest, least := &bucket[0], bucket[0].rate.Read(now)[2]
	for i := 1; i < groupWays; i++ {
		if rate := bucket[i].rate.Read(now)[2]; rate < least {
			quietest, least = &bucket[i], rate
		}
	}
	*quietest = group{name: append(quietest.name[:0], name...), counter: counter{rate: decay.Rate{At: now}}}
	quietest.add(now, 1)
}

// Rows returns the rows of pushdapi.TrafficTokens, TrafficGroups or TrafficRefusals, in no particular order.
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
		rows = append(rows, pushdapi.TrafficRow{Name: name, Code: code, Rate: pushdapi.Windows{S1: r[0], S10: r[1], S100: r[2]}, Total: c.total})
	}
	for k, c := range map[string]map[key]*counter{pushdapi.TrafficTokens: m.tokens, pushdapi.TrafficRefusals: m.refusals}[of] {
		add(k.token, k.code, c)
	}
	if of != pushdapi.TrafficGroups || m.groups == nil {
		return rows
	}
	for i := range m.groups {
		for k := range m.groups[i] {
			if g := &m.groups[i][k]; g.total > 0 {
				add(string(g.name), "", &g.counter)
			}
		}
	}
	return rows
}
