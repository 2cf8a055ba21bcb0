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

// DeletesOne reports whether the entry deletes a single message, and whether Entry.User is a group.
func (e Entry) DeletesOne() (group, single bool) {
	group = !e.isOfUsersMessages()
	return group, e.Kind() == KindDeletion && e.Subject != prefixSubject && e.Subject != allSubject(group)
}

func (e *Entry) isOfPrefix() bool {
	return e.Subject == prefixSubject || e.Subject == erasedPrefixSubject
}

func (e *Entry) deletes() bool { return e.Kind() == KindDeletion || e.Kind() == KindErasure }

// noteDeletion updates the summaries that spare most messages a lookup. The caller holds r.mu.
func (r *Record) noteDeletion(e *Entry) {
	if lengths := r.prefixLengths(); e.isOfPrefix() && !slices.Contains(lengths, len(e.User)) {
		r.prefixes.Store(new(append(slices.Clone(lengths), len(e.User))))
	}
	if _, isEdit := e.editedID(); isEdit {
		r.hasEdits.Store(true)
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
	all, _ := r.find(store.Hash(name), string(name), allSubject(group))
	upto := max(all.Stamp, r.latestOfPrefixes(string(name), prefixSubject).Stamp) / 1000
	if !group {
		upto = max(upto, r.ErasedAt(string(name)))
	}
	return upto
}

// Hides implements deletion.Record.
func (r *Record) Hides(m *store.Message) bool { return r.DeletedAt(m) != 0 || r.isReplaced(m) }

// DeletedAt implements deletion.Record.
func (r *Record) DeletedAt(m *store.Message) int64 {
	if !r.mayHide(m.Time) && (!r.HasEdits() || store.KindOf(m.Data) != store.KindEdit) {
		return 0
	}
	switch f := deletion.FieldsOf(m.Data); {
	case f.Replaced: // an edit that has crossed a deletion must not bring the message back
		return r.deletedAt(m.Group, m.To, &f, f.Time)
	case f.Data != nil:
		return r.deletedAt(m.Group, m.To, &f, m.Time)
	}
	if cleared := r.Cleared(m.Group, m.To); m.Time <= cleared && store.KindOf(m.Data) == store.KindDeleted {
		return cleared
	}
	return 0
}

// HidesTail is Hides for the tail of a frame that was published at a time, in ms since 1970.
func (r *Record) HidesTail(tail []byte, at int64) bool {
	if !r.mayHide(at) {
		return false
	}
	f := deletion.FieldsOf(tail)
	if len(f.Group) > 0 {
		return r.deletedAt(true, f.Group, &f, at) != 0 || f.Chunk && r.isChunkOfEdited(&f, at)
	}
	if len(f.User) > 0 {
		return r.deletedAt(false, f.User, &f, at) != 0
	}
	return max(1, at) <= r.senderErasedAt(&f) // a broadcast
}

// HidesFields is Hides for a message to a user that is not encoded.
func (r *Record) HidesFields(user string, f deletion.Fields, at int64) bool {
	return r.mayHide(at) && r.deletedAt(false, []byte(user), &f, at) != 0
}

func (r *Record) mayHide(at int64) bool { return max(1, at) <= r.Latest()/1000 }

// deletedAt returns the time of the first deletion that covers a message from the time at, or 0.
func (r *Record) deletedAt(group bool, name []byte, f *deletion.Fields, at int64) (first int64) {
	consider := func(upto int64) {
		if max(1, at) <= upto && (first == 0 || upto < first) {
			first = upto
		}
	}
	consider(r.Cleared(group, name))
	consider(r.senderErasedAt(f))
	if len(f.ID) > 0 {
		e, _ := r.find(store.Hash(name), string(name), idSubject(group, string(f.ID)))
		consider(e.Stamp / 1000)
		return first
	}
	prefix := contentPrefix(group, f.Data)
	for e := range r.withPrefix(store.Hash(name), prefix) {
		sameTime := f.Retained || at == 0 || e.Subject[len(prefix):] == strconv.FormatInt(at, 10) // a last value has a time of its own
		if e.User == string(name) && sameTime {
			consider(e.Stamp / 1000)
		}
	}
	return first
}

func (r *Record) senderErasedAt(f *deletion.Fields) int64 {
	if len(f.From) == 0 {
		return 0
	}
	return r.ErasedAt(string(f.From))
}

// Displaced implements deletion.Record. A later deletion of all messages of the name voids the note.
func (r *Record) Displaced(group bool, name []byte) (upto uint64) {
	var latest Entry
	for e := range r.withPrefix(store.Hash(name), displacedPrefix(group)) {
		if e.User == string(name) {
			latest = e
		}
	}
	if latest.Stamp != 0 && latest.Stamp/1000 > r.Cleared(group, name) {
		upto, _ = strconv.ParseUint(latest.Subject[len(displacedPrefix(group)):], 16, 64)
	}
	return upto
}

// Front implements deletion.Record.
func (r *Record) Front(first uint64) uint64 {
	for note := range r.from(bucketOf(""), fmt.Sprintf("%s%016x", frontPrefix, first), frontPrefix) {
		if from, err := strconv.ParseUint(note.Subject[min(len(frontPrefix)+16, len(note.Subject)):], 16, 64); err == nil {
			return min(first, from)
		}
	}
	return first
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
		if !byID {
			id, byID = e.editedID()
		}
		switch {
		case e.Subject == erasedPrefixSubject:
			t.Users = append(t.Users, deletion.UserPrefixKey(name))
			t.Keys = append(t.Keys, deletion.UserPrefixKey(name), deletion.SenderPrefixKey(name))
		case e.Kind() == KindErasure:
			t.Users = append(t.Users, deletion.NameKey(false, name))
			t.Keys = append(t.Keys, deletion.NameKey(false, name), deletion.SenderKey(true, name), deletion.SenderKey(false, name))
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
