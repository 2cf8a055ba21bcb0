package revocation

import (
	"cmp"
	"iter"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// withPrefix yields the entries of a bucket whose subjects have a prefix. They may include entries of other users. The
// loop must not call the record.
func (r *Record) withPrefix(bucket uint64, prefix string) iter.Seq[Entry] {
	return r.from(bucket, prefix, prefix)
}

// from is like withPrefix, and leaves out the subjects before the first.
func (r *Record) from(bucket uint64, first, prefix string) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		if !r.Any() {
			return
		}
		p := r.partOf(bucket)
		p.mu.RLock()
		defer p.mu.RUnlock()
		p.ascend(string(appendPrefix(nil, bucket, first)), string(appendPrefix(nil, bucket, prefix)), yield)
	}
}

// aboutGroups yields the removals and additions in a bucket.
func (r *Record) aboutGroups(bucket uint64) iter.Seq[Entry] { return r.from(bucket, "\x01", "") }

// has reports whether a bucket has an entry. Most have none, which saves the search for each subject.
func (r *Record) has(bucket uint64, prefix string) bool {
	for range r.withPrefix(bucket, prefix) {
		return true
	}
	return false
}

func (r *Record) find(bucket uint64, user, subject string) (Entry, bool) {
	if !r.Any() {
		return Entry{}, false
	}
	p := r.partOf(bucket)
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.find(bucket, user, subject)
}

// latestOfPrefixes returns the latest entry with a subject whose Entry.User is a prefix of a name.
func (r *Record) latestOfPrefixes(name, subject string) (latest Entry) {
	for _, n := range r.prefixLengths() {
		if n > len(name) {
			continue
		}
		if e, _ := r.find(bucketOf(name[:n]), name[:n], subject); e.Stamp > latest.Stamp {
			latest = e
		}
	}
	return latest
}

// erasureOf returns the latest erasure of a user. It hashes the name only if the bucket has an erasure.
func (r *Record) erasureOf(user string) (e Entry, ok bool) {
	if r.Latest() == 0 {
		return e, false
	}
	e = r.latestOfPrefixes(user, erasedPrefixSubject)
	if bucket := bucketOf(user); r.has(bucket, erasureSubject) {
		if own, _ := r.find(bucket, hashedName(user), erasureSubject); own.Stamp > e.Stamp {
			e = own
		}
	}
	return e, e.Stamp != 0
}

// Known returns the record's entry about the subject of another entry, or the zero Entry.
func (r *Record) Known(about Entry) Entry {
	e, _ := r.find(about.bucket(), about.User, about.Subject)
	return e
}

// Superseded reports whether a later entry about the same subject is known.
func (r *Record) Superseded(e Entry) bool { return e.Stamp < r.Known(e).Stamp }

// Check returns why a token may not log a user in: ErrBarred, ErrLoginEnded or ErrRevoked. login is 0 for a token
// without sid, and issued for a token without iat.
func (r *Record) Check(user string, login push.Login, issued int64) error {
	var logout, ban, tokens Entry
	if bucket := bucketOf(user); r.has(bucket, "") {
		if login != 0 {
			logout = r.Known(Logout(user, login))
		}
		ban, tokens = r.Known(Ban(user)), r.Known(Tokens(user))
	}
	erasure, _ := r.erasureOf(user)
	return cmp.Or(logout.Refuses(login, issued), ban.Refuses(login, issued), tokens.Refuses(login, issued), erasure.Refuses(login, issued))
}

// BarredFor returns the remaining time of a user's ban.
func (r *Record) BarredFor(user string) time.Duration {
	if e, _ := r.find(bucketOf(user), user, ""); e.Effect == Revoked {
		return e.Left()
	}
	return 0
}

// Removal returns the entry that has taken a user out of a group, unless it has been lifted.
func (r *Record) Removal(user, group string) (Entry, bool) {
	e, _ := r.find(bucketOf(user), user, group)
	return e, e.Effect == Revoked && e.Kind() == KindGroup
}

// RightsChanged reports whether a back end has revoked a user's tokens within orders.ttl.
func (r *Record) RightsChanged(user string) bool {
	e, _ := r.find(bucketOf(user), user, tokensSubject)
	return e.Effect == Revoked && time.Since(time.UnixMicro(e.Stamp)) < r.TTL()
}

// TookGroupsSince reports whether a revocation or the end of a follow may have cost a user a group since a time.
func (r *Record) TookGroupsSince(user string, since time.Time) bool {
	for e := range r.withPrefix(bucketOf(user), "") {
		if e.User == user && e.Effect == Revoked && e.Kind() != KindLogin && e.Kind() < KindDeletion && e.Stamp > since.UnixMicro() {
			return true
		}
	}
	return false
}

// RightsEnded implements store.Rights. A lifted revocation does not count, because the earlier tokens do again.
func (r *Record) RightsEnded(user, group string) int64 {
	erasure, _ := r.erasureOf(user)
	stamp := erasure.Stamp
	if bucket := bucketOf(user); r.has(bucket, "") {
		for _, subject := range [...]string{group, "", tokensSubject} {
			if e, _ := r.find(bucket, user, subject); e.Effect == Revoked {
				stamp = max(stamp, e.Stamp)
			}
		}
	}
	return stamp
}

// Interrupted returns the stamp of the latest entry that voids a user's tickets for a group, or 0. A lifted removal
// counts, because the user was out of the group until then.
func (r *Record) Interrupted(user, group string) int64 {
	if !r.Any() {
		return 0
	}
	stamp := r.RightsEnded(user, group)
	if r.has(bucketOf(user), "") {
		stamp = max(stamp, r.Known(formerRemoval(user, group)).Stamp)
	}
	return stamp
}

// AdditionInterrupted reports whether a user's rights have changed since a back end added them to a group. The user is
// still a member, but the store has ended the admission.
func (r *Record) AdditionInterrupted(user, group string) bool {
	if !r.Any() || !r.has(bucketOf(user), "") {
		return false
	}
	e := r.Known(Removal(user, group))
	ban, _ := r.find(bucketOf(user), user, "") // also a lifted one
	return e.Adds() && e.Stamp < max(ban.Stamp, r.RightsEnded(user, group))
}

// LastMoved implements store.Rights.
func (r *Record) LastMoved(user, group string) int64 {
	if !r.has(bucketOf(user), "") {
		return 0
	}
	moved := r.Known(Unfollow(user, group)).Stamp
	if e := r.Known(Removal(user, group)); e.Effect != Added {
		moved = max(moved, e.Stamp)
	}
	return moved
}

// Groups returns the groups to which a back end has added a user within orders.ttl.
func (r *Record) Groups(user string) (groups []string) {
	for e := range r.aboutGroups(bucketOf(user)) {
		if e.User == user && e.Adds() {
			groups = append(groups, e.Subject)
		}
	}
	return groups
}

// Of returns the revocations of a user that have not been lifted, including an erasure.
func (r *Record) Of(user string) (found []Entry) {
	for e := range r.withPrefix(bucketOf(user), "") {
		if e.User == user && e.Effect == Revoked && e.Kind() < KindErasure {
			found = append(found, e)
		}
	}
	if e, ok := r.erasureOf(user); ok {
		found = append(found, e)
	}
	return found
}
