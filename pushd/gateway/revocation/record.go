// Package revocation is a node's record of what back ends have taken back: bans, logouts, removals from groups, a
// user's earlier tokens, follows, messages and erased users. It also holds the additions to groups, which undo removals.
//
// Tokens and follows grant. An entry takes away only from the tokens that were issued before it, and a ban also lasts
// for its time. An entry is kept for as long as it can matter; see Record.keptUntil.
//
// Every node has all entries, in memory and in a file. Any two records converge when they exchange their entries in any
// order, because the later entry about a subject wins, and because lifting a revocation is an entry too.
package revocation

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/gateway/apps"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
)

// ErrFull refuses an entry whose quota is used up.
var ErrFull = errors.New("the node has no space for more revocations of this kind: try again later, or see pushctl status for the limit to raise")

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
			Help: "Maximum number of revocations of each kind, such as bans, logouts or deletions, that a node records for each application. Each takes about 100 bytes. Further ones are refused, but a ban, logout or removal still applies to open connections."},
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
	// MemoryLimit is that of the process in bytes, or 0. The entries that back ends give may use a share of it.
	MemoryLimit int64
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
	prefixes atomic.Pointer[[]int] // the lengths of the deleted and erased prefixes
	hasEdits atomic.Bool
	format   atomic.Int32 // the highest Entry.Format so far

	readmissions readmissions

	mu      sync.Mutex // held for every change, before the lock of a part
	quotas  []quota
	bytes   int64 // of memory
	unsaved []Entry
	swept   int64 // the minute of the last sweep
	dropped bool  // the file has entries that have expired or were erased

	erasedPrefixes []string // whose entries have yet to be dropped
}

// Open reads the record's file, which need not exist. It fails if the file cannot be read or has a later format.
func Open(c Config) (*Record, error) {
	r := &Record{config: c}
	r.format.Store(1)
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
	entries := []Entry{*e}
	err := r.GiveAll(entries, lasts)
	*e = entries[0]
	return err
}

// GiveAll is like Give, and records all entries or none.
func (r *Record) GiveAll(entries []Entry, lasts time.Duration) error {
	r.Sweep()
	r.mu.Lock()
	defer r.mu.Unlock()
	var added []Entry
	for i := range entries {
		e := &entries[i]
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
		if !known {
			added = append(added, *e)
		}
	}
	if !r.hasSpace(added) {
		return ErrFull
	}
	for _, e := range entries {
		r.putAndSave(e)
	}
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
	if e.Stamp <= 0 || len(e.Subject) > subjectMax || r.expired(&e, minuteOf(time.Now())) {
		return false
	}
	if erasure, ok := r.erasureOf(e.User); ok && e.erasedBy(&erasure) {
		return false
	}
	if group, ok := e.formerGroup(); ok {
		if removal := r.Known(Removal(e.User, group)); removal.Effect == Revoked && removal.Stamp >= e.Stamp {
			return false
		}
	}
	if e.Kind() == KindGroup {
		defer r.keepRemovalTime(r.Known(e), e)
	}
	if !r.replace(e) {
		return false
	}
	r.noteDeletion(&e)
	r.format.Store(max(r.format.Load(), e.Format()))
	if e.Kind() == KindErasure {
		r.dropped = true // the file may also name the user in entries that have expired
		r.dropErased(&e)
	}
	return true
}

// keepRemovalTime follows the meeting of two entries about a user's group. The record has a formerRemoval only while a
// later lift or addition hides the removal, so the result is the same in any order. The caller holds r.mu.
func (r *Record) keepRemovalTime(earlier, later Entry) {
	former := formerRemoval(later.User, later.Subject)
	if earlier.replaces(&later) {
		earlier, later = later, earlier
	}
	if known := r.Known(former); later.Effect == Revoked && known.Stamp != 0 && known.Stamp <= later.Stamp {
		r.drop([]Entry{known})
	} else if later.Effect != Revoked && earlier.Effect == Revoked {
		former.Stamp = earlier.Stamp
		r.putAndSave(former)
	}
}

// replace puts an entry in the place of an earlier one about its subject. The caller holds r.mu.
func (r *Record) replace(e Entry) (news bool) {
	e.quota = r.quotaOf(&e)
	p := r.partOf(e.bucket())
	p.mu.Lock()
	defer p.mu.Unlock()
	if old, known := p.find(e.bucket(), e.User, e.Subject); known {
		if !e.replaces(&old) {
			return false
		}
		p.entries.Delete(r.account(p, &old, -1))
	}
	p.entries.Insert(r.account(p, &e, 1))
	return true
}

// account adds an entry to the counts and the digest, or takes it out, and returns it packed. The caller holds r.mu and p.mu.
func (r *Record) account(p *part, e *Entry, n int64) packed {
	item := e.pack()
	r.count.Add(n)
	r.quotas[e.quota].used += n
	r.quotas[e.quota].bytes += n * item.cost()
	r.bytes += n * item.cost()
	p.digest ^= e.hash()
	return item
}

// dropErased removes the entries that an erasure replaces. The caller holds r.mu.
func (r *Record) dropErased(erasure *Entry) {
	if erasure.Subject == erasedPrefixSubject {
		r.erasedPrefixes = append(r.erasedPrefixes, erasure.User)
		return
	}
	var erased []Entry
	for e := range r.withPrefix(erasure.bucket(), "") {
		if e.erasedBy(erasure) && hashedName(e.User) == erasure.User {
			erased = append(erased, e)
		}
	}
	r.drop(erased)
}

// dropErasedPrefixes removes the entries that erasures of prefixes replace. That takes a pass over all entries, so the
// erasures since the last call share one.
func (r *Record) dropErasedPrefixes() {
	const comparedMax = 100 // prefixes; a lookup costs about as much as so many comparisons
	r.mu.Lock()
	due := r.erasedPrefixes
	r.erasedPrefixes = nil
	r.mu.Unlock()
	if len(due) == 0 {
		return
	}
	r.dropWhere(func(e *Entry) bool {
		if len(due) <= comparedMax && !slices.ContainsFunc(due, func(prefix string) bool { return strings.HasPrefix(e.User, prefix) }) {
			return false
		}
		erasure := r.latestOfPrefixes(e.User, erasedPrefixSubject)
		return erasure.Stamp != 0 && e.erasedBy(&erasure)
	})
}

// dropWhere removes the entries for which a function is true. The function may read the record.
func (r *Record) dropWhere(which func(*Entry) bool) {
	for i := 0; i < Parts && r.Any(); i++ {
		r.mu.Lock() // keeps the part from changing
		r.drop(r.parts[i].appendEntries(nil, which))
		r.mu.Unlock()
	}
}

// drop removes entries that the record has. The caller holds r.mu.
func (r *Record) drop(entries []Entry) {
	for i := range entries {
		p := r.partOf(entries[i].bucket())
		p.mu.Lock()
		p.entries.Delete(r.account(p, &entries[i], -1))
		p.mu.Unlock()
		r.dropped = true
	}
}

// minuteOf rounds a time down, in µs. Entries expire at whole minutes, so that the records of all nodes agree.
func minuteOf(t time.Time) int64 { return t.Truncate(time.Minute).UnixMicro() }

func (r *Record) expired(e *Entry, minute int64) bool { return r.keptUntil(e) < minute }

// longLogout is the longest time that release 0.9.0 lets a back end state for a login's tokens, so they may last longer.
const longLogout = 7 * 24 * time.Hour

// keptUntil returns when an entry stops mattering. An addition ends at its time. So does a logout, whose time is the
// lifetime of the login's tokens. Any other entry matters while an earlier token is accepted, and while there can be
// earlier messages and tickets for groups.
func (r *Record) keptUntil(e *Entry) int64 {
	isShortLogout := e.Kind() == KindLogin && e.Effect == Revoked && e.Until != 0 && e.Until-e.Stamp < longLogout.Microseconds()
	if e.Effect == Added || isShortLogout {
		return max(e.Stamp, e.Until)
	}
	keep := r.KeptFor()
	if e.Kind() == KindLogin {
		keep = r.config.Knobs.LifetimeMax.Get()
	}
	return max(e.Until, e.Stamp+(keep+skewMargin).Microseconds())
}

// KeptFor returns how long the record has a revocation of a user's rights, at least.
func (r *Record) KeptFor() time.Duration {
	keep := r.config.Knobs.LifetimeMax.Get()
	if r.config.DataAge != nil {
		keep = max(keep, r.config.DataAge())
	}
	return keep
}

// Sweep drops the expired entries, at most once a minute.
func (r *Record) Sweep() {
	minute := minuteOf(time.Now())
	r.mu.Lock()
	due := r.swept != minute
	r.swept = minute
	r.mu.Unlock()
	if due {
		r.dropWhere(func(e *Entry) bool { return r.expired(e, minute) })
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

// AppendLines appends the entries of a part as lines, without the first skip of them, until b has at least size bytes.
// more says that some are left.
func (r *Record) AppendLines(b []byte, part, skip, size int) (_ []byte, more bool) {
	p := &r.parts[part]
	p.mu.RLock()
	next, more := p.entries.GetAt(skip)
	p.mu.RUnlock()
	if more {
		b, next = p.appendLines(b, next, size)
	}
	return b, next != ""
}

// Select returns the entries for which a function is true. The function must not call the record.
func (r *Record) Select(which func(*Entry) bool) (entries []Entry) {
	for i := 0; i < Parts && r.Any(); i++ {
		p := &r.parts[i]
		p.mu.RLock()
		entries = p.appendEntries(entries, which)
		p.mu.RUnlock()
	}
	return entries
}
