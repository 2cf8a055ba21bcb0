package revocation

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
)

// In the entries of this file, Entry.User is a user, a group or a prefix. A deletion covers the messages that were
// published up to the millisecond of its stamp.
const (
	deletionPrefix = "\x00delete "
	prefixSubject  = deletionPrefix + "prefix"
	notePrefix     = "\x00note "
	frontPrefix    = notePrefix + "front "

	userScope  = "user "
	groupScope = "group "
)

func scopeOf(group bool) string {
	if group {
		return groupScope
	}
	return userScope
}

func allSubject(group bool) string           { return deletionPrefix + scopeOf(group) + "all" }
func idSubject(group bool, id string) string { return deletionPrefix + scopeOf(group) + "id " + id }
func displacedPrefix(group bool) string      { return notePrefix + scopeOf(group) + "displaced " }

func contentPrefix(group bool, data []byte) string {
	return fmt.Sprintf("%s%scontent %x ", deletionPrefix, scopeOf(group), store.Hash(data))
}

// DeletionOfAll returns the entry that deletes all messages to a user or group.
func DeletionOfAll(group bool, name string) Entry {
	return Entry{User: name, Subject: allSubject(group), Effect: Revoked}
}

// DeletionOfPrefix returns the entry that deletes all messages to the users and groups with a prefix.
func DeletionOfPrefix(prefix string) Entry {
	return Entry{User: prefix, Subject: prefixSubject, Effect: Revoked}
}

// DeletionOfID returns the entry that deletes the messages with an ID to a user or group.
func DeletionOfID(group bool, name, id string) Entry {
	return Entry{User: name, Subject: idSubject(group, id), Effect: Revoked}
}

// DeletionOf returns the entry that deletes a stored message. A restore changes its position, so a message without an
// ID is known by its data and its time.
func DeletionOf(m *store.Message) Entry {
	f := deletion.FieldsOf(m.Data)
	if len(f.ID) > 0 {
		return DeletionOfID(m.Group, string(m.To), string(f.ID))
	}
	return Entry{User: string(m.To), Subject: contentPrefix(m.Group, f.Data) + strconv.FormatInt(m.Time, 10), Effect: Revoked}
}

// EntriesOf returns the entries for the notes of a sweep.
func EntriesOf(notes deletion.Notes) (entries []Entry) {
	for _, d := range notes.Displaced {
		entries = append(entries, Entry{User: d.Name, Subject: fmt.Sprintf("%s%016x", displacedPrefix(d.Group), d.Upto), Effect: Revoked})
	}
	if notes.From < notes.To {
		entries = append(entries, Entry{Subject: fmt.Sprintf("%s%016x%016x", frontPrefix, notes.To, notes.From), Effect: Revoked})
	}
	return entries
}

// isOfUsersMessages reports whether a deletion or note is about the messages to one user.
func (e *Entry) isOfUsersMessages() bool {
	return strings.HasPrefix(e.Subject, deletionPrefix+userScope) || strings.HasPrefix(e.Subject, notePrefix+userScope)
}

func (e *Entry) deletes() bool { return e.Kind() == KindDeletion || e.Kind() == KindErasure }

// noteDeletion updates the summaries that spare most messages a lookup. The caller holds r.mu.
func (r *Record) noteDeletion(e *Entry) {
	if lengths := r.prefixLengths(); e.Subject == prefixSubject && !slices.Contains(lengths, len(e.User)) {
		r.prefixes.Store(new(append(slices.Clone(lengths), len(e.User))))
	}
	if e.deletes() && e.Stamp > r.latest.Load() {
		r.latest.Store(e.Stamp)
	}
}

func (r *Record) prefixLengths() []int {
	if lengths := r.prefixes.Load(); lengths != nil {
		return *lengths
	}
	return nil
}

// withPrefix returns the entries whose subjects have a prefix.
func withPrefix(entries []Entry, prefix string) []Entry {
	first, _ := slices.BinarySearchFunc(entries, Entry{Subject: prefix}, compareSubjects)
	end, _ := slices.BinarySearchFunc(entries, Entry{Subject: prefix + "\xff"}, compareSubjects)
	return entries[first:end]
}

// Latest implements deletion.Record.
func (r *Record) Latest() int64 { return r.latest.Load() }

// ErasedAt implements deletion.Record.
func (r *Record) ErasedAt(user string) int64 {
	e, _ := r.erasureOf(user)
	return e.Stamp / 1000
}

// Cleared implements deletion.Record.
func (r *Record) Cleared(group bool, name []byte) int64 {
	if r.Latest() == 0 {
		return 0
	}
	var all, erasure Entry
	r.read(store.Hash(name), func(entries []Entry) {
		all, _ = search(entries, string(name), allSubject(group))
		if !group {
			erasure, _ = searchErasure(entries, string(name))
		}
	})
	stamp := max(all.Stamp, erasure.Stamp)
	for _, n := range r.prefixLengths() {
		if n <= len(name) {
			r.read(store.Hash(name[:n]), func(entries []Entry) {
				e, _ := search(entries, string(name[:n]), prefixSubject)
				stamp = max(stamp, e.Stamp)
			})
		}
	}
	return stamp / 1000
}

// Hides implements deletion.Record.
func (r *Record) Hides(m *store.Message) bool {
	if !r.mayHide(m.Time) {
		return false
	}
	f := deletion.FieldsOf(m.Data)
	return f.Data != nil && r.hides(m.Group, m.To, &f, m.Time)
}

// HidesTail is Hides for the tail of a frame that was published at a time, in ms since 1970.
func (r *Record) HidesTail(tail []byte, at int64) bool {
	if !r.mayHide(at) {
		return false
	}
	f := deletion.FieldsOf(tail)
	if len(f.Group) > 0 {
		return r.hides(true, f.Group, &f, at)
	}
	return len(f.User) > 0 && r.hides(false, f.User, &f, at)
}

func (r *Record) mayHide(at int64) bool { return max(1, at) <= r.Latest()/1000 }

func (r *Record) hides(group bool, name []byte, f *deletion.Fields, at int64) (hidden bool) {
	covered := func(upto int64) bool { return max(1, at) <= upto }
	if covered(r.Cleared(group, name)) || group && len(f.From) > 0 && covered(r.ErasedAt(string(f.From))) {
		return true
	}
	r.read(store.Hash(name), func(entries []Entry) {
		if len(f.ID) > 0 {
			e, _ := search(entries, string(name), idSubject(group, string(f.ID)))
			hidden = covered(e.Stamp / 1000)
			return
		}
		prefix := contentPrefix(group, f.Data)
		hidden = slices.ContainsFunc(withPrefix(entries, prefix), func(e Entry) bool {
			sameTime := f.Retained || at == 0 || e.Subject[len(prefix):] == strconv.FormatInt(at, 10) // a last value has a time of its own
			return e.User == string(name) && sameTime && covered(e.Stamp/1000)
		})
	})
	return hidden
}

// Displaced implements deletion.Record. A later deletion of all messages of the name voids the note.
func (r *Record) Displaced(group bool, name []byte) (upto uint64) {
	var latest Entry
	r.read(store.Hash(name), func(entries []Entry) {
		for _, e := range slices.Backward(withPrefix(entries, displacedPrefix(group))) {
			if e.User == string(name) {
				latest = e
				return
			}
		}
	})
	if latest.Stamp/1000 > r.Cleared(group, name) {
		upto, _ = strconv.ParseUint(latest.Subject[len(displacedPrefix(group)):], 16, 64)
	}
	return upto
}

// Front implements deletion.Record.
func (r *Record) Front(first uint64) uint64 {
	front := first
	r.read(bucketOf(""), func(entries []Entry) {
		notes := withPrefix(entries, frontPrefix)
		i, _ := slices.BinarySearchFunc(notes, Entry{Subject: fmt.Sprintf("%s%016x", frontPrefix, first)}, compareSubjects)
		if i < len(notes) {
			if from, err := strconv.ParseUint(notes[i].Subject[min(len(frontPrefix)+16, len(notes[i].Subject)):], 16, 64); err == nil {
				front = min(first, from)
			}
		}
	})
	return front
}

// Digest implements deletion.Record.
func (r *Record) Digest(upto int64) (digest uint64) {
	for _, e := range r.Select(func(e *Entry) bool { return e.Stamp <= upto && e.Stamp > upto-deletion.Window && e.deletes() }) {
		digest ^= e.hash()
	}
	return digest
}

// Targets implements deletion.Record. A deletion by content has no key.
func (r *Record) Targets(after int64) deletion.Targets {
	t := deletion.Targets{Prefixes: r.prefixLengths()}
	for _, e := range r.Select(func(e *Entry) bool { return e.Stamp > after && e.deletes() }) {
		if t.Oldest == 0 || e.Stamp < t.Oldest {
			t.Oldest = e.Stamp
		}
		name, group := e.bucket(), !e.isOfUsersMessages()
		id, byID := strings.CutPrefix(e.Subject, idSubject(group, ""))
		switch {
		case e.Kind() == KindErasure:
			t.Users = append(t.Users, deletion.NameKey(false, name))
			t.Keys = append(t.Keys, deletion.NameKey(false, name), deletion.SenderKey(name))
		case e.Subject == prefixSubject:
			t.Keys = append(t.Keys, deletion.PrefixKey(name))
		case e.Subject == allSubject(group):
			t.Keys = append(t.Keys, deletion.NameKey(group, name))
		case byID:
			t.Keys = append(t.Keys, deletion.IDKey(group, name, store.Hash([]byte(id))))
		}
	}
	return t
}
