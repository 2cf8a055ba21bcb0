package revocation

import (
	"cmp"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// read calls f with the entries of a bucket, if it has any. They may include entries of other users.
func (r *Record) read(bucket uint64, f func(entries []Entry)) {
	if !r.Any() {
		return
	}
	p := r.partOf(bucket)
	p.mu.RLock()
	defer p.mu.RUnlock()
	if entries := p.buckets[bucket]; len(entries) > 0 {
		f(entries)
	}
}

func search(entries []Entry, user, subject string) (Entry, bool) {
	i, ok := slices.BinarySearchFunc(entries, Entry{User: user, Subject: subject}, compareSubjects)
	if !ok {
		return Entry{}, false
	}
	return entries[i], true
}

// searchErasure hashes the name only if the bucket has an erasure.
func searchErasure(entries []Entry, user string) (Entry, bool) {
	i, _ := slices.BinarySearchFunc(entries, Entry{Subject: erasureSubject}, compareSubjects)
	if i == len(entries) || entries[i].Subject != erasureSubject {
		return Entry{}, false
	}
	return search(entries, hashedName(user), erasureSubject)
}

func (r *Record) find(bucket uint64, user, subject string) (e Entry, ok bool) {
	r.read(bucket, func(entries []Entry) { e, ok = search(entries, user, subject) })
	return e, ok
}

func (r *Record) erasureOf(user string) (e Entry, ok bool) {
	r.read(bucketOf(user), func(entries []Entry) { e, ok = searchErasure(entries, user) })
	return e, ok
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
func (r *Record) Check(user string, login push.Login, issued int64) (err error) {
	r.read(bucketOf(user), func(entries []Entry) {
		var logout Entry
		if login != 0 {
			logout, _ = search(entries, user, Logout(user, login).Subject)
		}
		ban, _ := search(entries, user, "")
		tokens, _ := search(entries, user, tokensSubject)
		erasure, _ := searchErasure(entries, user)
		err = cmp.Or(logout.Refuses(login, issued), ban.Refuses(login, issued), tokens.Refuses(login, issued), erasure.Refuses(login, issued))
	})
	return err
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

// Groups returns the groups to which a back end has added a user within orders.ttl.
func (r *Record) Groups(user string) (groups []string) {
	r.read(bucketOf(user), func(entries []Entry) {
		for i := range entries {
			if e := &entries[i]; e.User == user && e.Adds() {
				groups = append(groups, e.Subject)
			}
		}
	})
	return groups
}

// Of returns the revocations of a user that have not been lifted, including an erasure.
func (r *Record) Of(user string) (found []Entry) {
	r.read(bucketOf(user), func(entries []Entry) {
		for _, e := range entries {
			if e.User == user && e.Effect == Revoked && !isAboutData(e.Kind()) {
				found = append(found, e)
			}
		}
		if e, ok := searchErasure(entries, user); ok {
			found = append(found, e)
		}
	})
	return found
}
