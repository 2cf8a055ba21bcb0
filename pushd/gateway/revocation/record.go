// Package revocation is a node's record of what back ends have taken back: bans, logouts, removals from groups, a
// user's earlier tokens, follows, messages and erased users. It also holds the additions to groups, which undo removals.
//
// Tokens and follows grant. An entry takes away only from the tokens that were issued before it, and a ban also lasts
// for its time. An entry is kept until no such token is accepted any more (the knob tokens.lifetime_max).
//
// Every node has all entries, in memory and in a file. Any two records converge when they exchange their entries in any
// order, because the later entry about a subject wins, and because lifting a revocation is an entry too.
package revocation

import (
	"cmp"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/gateway/apps"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
)

// ErrFull refuses an entry whose quota is used up.
var ErrFull = errors.New("the node has reached its limit of membership overrides, bans, logouts or deletions for this application; try again later or raise the knob orders.max")

// Parts is the number of parts of a record. Each has its own lock, and is compared and copied as a whole.
const Parts = 1024

// skewMargin is how long a token can outlive its lifetime on any node: the issuer's clock may be ahead by the
// leeway, and the node accepts the token for the leeway after its end.
const skewMargin = 2 * auth.LeewayMax

// Knobs limit a record.
type Knobs struct {
	Max         *knob.Int // per quotaKey
	TTL         *knob.Duration
	LifetimeMax *knob.Duration
}

// NewKnobs declares them.
func NewKnobs(r *knob.Registry) Knobs {
	return Knobs{
		Max: r.Int(knob.Spec{Name: "orders.max", Unit: "orders", Risk: knob.Low,
			Help: "Maximum number of bans, removals and additions to groups that a node records for each application. Logouts and changes of rights have a separate limit of the same size, and so do deletions. Each takes about 165 bytes. Further ones are refused, but a ban, logout or removal still applies to open connections."},
			1_000_000, 0, 10_000_000),
		TTL: r.Duration(knob.Spec{Name: "orders.ttl", Access: true, Risk: knob.Low,
			Help: "When the back end adds a user to a group, the user's new connections join it for this long. When the back end removes a user, only a later token that names the group admits them for this long; afterwards, any later token that allows the group does. A value of 0 applies additions to open connections only."},
			time.Hour, 0, 7*24*time.Hour),
		LifetimeMax: r.Duration(knob.Spec{Name: "tokens.lifetime_max", Access: true, Risk: knob.High, Acts: knob.NewConns,
			Help: `How long after its "iat" a client token is accepted. A token without "iat" is refused if its "exp" is further ahead than this. Revocations are kept for the same time, so raising the value admits long-lived tokens again whose revocation has been forgotten.`},
			30*24*time.Hour, time.Minute, 10*365*24*time.Hour),
	}
}

// Config is the input of Open.
type Config struct {
	Knobs Knobs
	Apps  apps.Set     // each has its own quotas
	Path  string       // of the file; "" keeps the record in memory
	Log   *slog.Logger // needed with a Path
	// DataAge returns for how long a message can exist, or come back from a backup. It may be nil.
	DataAge func() time.Duration
}

// Record is safe for concurrent use. Only Open, Sync, Refresh, Compact and Run wait for the disk.
type Record struct {
	// Copied is called with each entry that this process did not make and did not know, so that it can be applied to
	// open connections. It must not wait. It may be nil, and must be set before the record is shared.
	Copied func(Entry)

	config Config
	count  atomic.Int64 // mostly there are no entries, and nobody waits for a lock
	parts  [Parts]part
	file   file

	latest   atomic.Int64          // the stamp of the latest deletion or erasure
	prefixes atomic.Pointer[[]int] // the lengths of the deleted prefixes

	mu      sync.Mutex // held for every change, before the lock of a part
	quotas  []quota
	unsaved []Entry
	swept   int64 // the minute of the last sweep
	dropped bool  // the file has entries that have expired or were erased
}

type part struct {
	mu      sync.RWMutex
	buckets map[uint64][]Entry // by a hash of the user; sorted by compareSubjects
	digest  uint64             // the XOR of the entries' hashes

	readmitted map[removal]time.Time // see Record.Readmitted; only for entries in buckets
}

// Open reads the record's file, which need not exist. It fails if the file cannot be read or has a later format.
func Open(c Config) (*Record, error) {
	r := &Record{config: c}
	return r, r.Refresh()
}

// TTL returns the knob orders.ttl.
func (r *Record) TTL() time.Duration { return r.config.Knobs.TTL.Get() }

// Any reports whether there is an entry.
func (r *Record) Any() bool { return r.count.Load() > 0 }

func (r *Record) partOf(bucket uint64) *part { return &r.parts[(bucket^bucket>>32)%Parts] }

// Give records what a back end has said, unless a later entry about the subject is known. It sets a missing Stamp, and
// makes the entry last for a time if that is not 0. The error is ErrFull. The entry is on disk after the next Sync.
func (r *Record) Give(e *Entry, lasts time.Duration) error {
	r.Sweep()
	r.mu.Lock()
	defer r.mu.Unlock()
	old, known := r.find(e.bucket(), e.User, e.Subject)
	if e.Stamp == 0 {
		erasure, _ := r.erasureOf(e.User)
		e.Stamp = max(time.Now().UnixMicro(), old.Stamp+1, erasure.Stamp+1)
	}
	if lasts > 0 {
		e.Until = e.Stamp + lasts.Microseconds()
	}
	if known && e.Effect == Added && old.Effect != Added {
		e.Effect = Lifted
	}
	index := r.quotaOf(e)
	if q := &r.quotas[index]; !known && q.used >= r.config.Knobs.Max.Get() {
		q.refused = true
		return ErrFull
	}
	r.putAndSave(*e)
	return nil
}

// Adopt takes another node's entry, and reports whether it is news. No quota applies: the first node has applied it, and
// the records would never agree otherwise.
func (r *Record) Adopt(e Entry) (news bool) {
	r.mu.Lock()
	news = r.putAndSave(e)
	r.mu.Unlock()
	if news && r.Copied != nil {
		r.Copied(e)
	}
	return news
}

func (r *Record) putAndSave(e Entry) (news bool) {
	news = r.put(e)
	if news && r.config.Path != "" {
		r.unsaved = append(r.unsaved, e)
	}
	return news
}

// put reports whether an entry has changed the record. The caller holds r.mu.
func (r *Record) put(e Entry) (news bool) {
	if e.Stamp <= 0 || r.expired(&e, minuteOf(time.Now())) {
		return false
	}
	if erasure, ok := r.erasureOf(e.User); ok && e.erasedBy(&erasure) {
		return false
	}
	e.quota = r.quotaOf(&e)
	bucket := e.bucket()
	p := r.partOf(bucket)
	p.mu.Lock()
	defer p.mu.Unlock()
	entries := p.buckets[bucket]
	i, known := slices.BinarySearchFunc(entries, e, compareSubjects)
	switch {
	case !known:
		entries = slices.Insert(entries, i, e)
	case e.replaces(&entries[i]):
		r.account(p, &entries[i], -1)
		entries[i] = e
	default:
		return false
	}
	r.account(p, &e, 1)
	if p.buckets == nil {
		p.buckets = map[uint64][]Entry{}
	}
	p.buckets[bucket] = entries
	r.noteDeletion(&e)
	if e.Kind() == KindErasure {
		r.dropped = true // the file may also name the user in entries that have expired
		r.drop(p, bucket, func(old *Entry) bool { return old.erasedBy(&e) && hashedName(old.User) == e.User })
	}
	return true
}

// account adds an entry to the counts and the digest, or takes it out. The caller holds r.mu and p.mu.
func (r *Record) account(p *part, e *Entry, n int64) {
	r.count.Add(n)
	r.quotas[e.quota].used += n
	p.digest ^= e.hash()
	delete(p.readmitted, removal{e.User, e.Subject, e.Stamp})
}

// drop removes entries from a bucket. The caller holds r.mu and p.mu.
func (r *Record) drop(p *part, bucket uint64, which func(*Entry) bool) {
	entries := p.buckets[bucket]
	kept := entries[:0]
	for i := range entries {
		if which(&entries[i]) {
			r.account(p, &entries[i], -1)
			r.dropped = true
		} else {
			kept = append(kept, entries[i])
		}
	}
	clear(entries[len(kept):])
	if len(kept) == 0 {
		delete(p.buckets, bucket)
	} else if len(kept) < len(entries) {
		p.buckets[bucket] = kept
	}
}

// minuteOf rounds a time down, in µs. Entries expire at whole minutes, so that the records of all nodes agree.
func minuteOf(t time.Time) int64 { return t.Truncate(time.Minute).UnixMicro() }

func (r *Record) expired(e *Entry, minute int64) bool {
	if e.Until >= minute || e.Stamp >= minute {
		return false
	}
	keep := r.config.Knobs.LifetimeMax.Get()
	if r.config.DataAge != nil && isAboutData(e.Kind()) {
		keep = max(keep, r.config.DataAge())
	}
	return e.Effect == Added || e.Stamp+(keep+skewMargin).Microseconds() < minute
}

// Sweep drops the expired entries, at most once a minute.
func (r *Record) Sweep() {
	minute := minuteOf(time.Now())
	r.mu.Lock()
	due := r.swept != minute
	r.swept = minute
	r.mu.Unlock()
	for i := 0; due && i < Parts && r.Any(); i++ {
		r.sweepPart(&r.parts[i], minute)
	}
}

func (r *Record) sweepPart(p *part, minute int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	for bucket := range p.buckets {
		r.drop(p, bucket, func(e *Entry) bool { return r.expired(e, minute) })
	}
}

// Digests returns a hash of each part. Two records with the same digests have the same entries.
func (r *Record) Digests() []uint64 {
	r.Sweep()
	digests := make([]uint64, Parts)
	for i := range r.parts {
		p := &r.parts[i]
		p.mu.RLock()
		digests[i] = p.digest
		p.mu.RUnlock()
	}
	return digests
}

// Part returns the entries of one part, sorted by user and subject.
func (r *Record) Part(i int) []Entry {
	entries := r.parts[i].appendEntries(nil, func(*Entry) bool { return true })
	slices.SortFunc(entries, func(a, b Entry) int { return cmp.Or(cmp.Compare(a.User, b.User), cmp.Compare(a.Subject, b.Subject)) })
	return entries
}

// Select returns the entries for which a function is true. The function must not call the record.
func (r *Record) Select(which func(*Entry) bool) (entries []Entry) {
	for i := 0; i < Parts && r.Any(); i++ {
		entries = r.parts[i].appendEntries(entries, which)
	}
	return entries
}

func (p *part) appendEntries(to []Entry, which func(*Entry) bool) []Entry {
	p.mu.RLock()
	defer p.mu.RUnlock()
	for _, entries := range p.buckets {
		for i := range entries {
			if which(&entries[i]) {
				to = append(to, entries[i])
			}
		}
	}
	return to
}
