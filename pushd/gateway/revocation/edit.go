package revocation

import (
	"strconv"
	"strings"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
)

func versionsPrefix(group bool) string { return deletionPrefix + scopeOf(group) + "versions " }

func versionsSubject(group bool, of deletion.Identity) string {
	return versionsPrefix(group) + strconv.FormatInt(of.Time, 10) + " " + of.ID
}

// DeletionOfEarlier returns the entry that deletes the versions of a message that were stored before this one.
func DeletionOfEarlier(version *store.Message) Entry {
	identity, _ := deletion.IdentityOf(version)
	return Entry{User: string(version.To), Subject: versionsSubject(version.Group, identity), Effect: Revoked, Stamp: version.Time*1000 - 1}
}

// editedID returns the ID of the message in an entry of DeletionOfEarlier, and false for any other entry.
func (e *Entry) editedID() (id string, ok bool) {
	rest, ok := strings.CutPrefix(e.Subject, versionsPrefix(true))
	if !ok {
		rest, ok = strings.CutPrefix(e.Subject, versionsPrefix(false))
	}
	_, id, _ = strings.Cut(rest, " ")
	return id, ok
}

// HasEdits implements deletion.Record.
func (r *Record) HasEdits() bool { return r.hasEdits.Load() }

// isReplaced reports whether a message has a later version.
func (r *Record) isReplaced(m *store.Message) bool {
	if !r.HasEdits() || !r.mayHide(m.Time) {
		return false
	}
	identity, _ := deletion.IdentityOf(m)
	if identity.ID == "" || store.KindOf(m.Data) == store.KindDeleted {
		return false
	}
	e, _ := r.find(store.Hash(m.To), string(m.To), versionsSubject(m.Group, identity))
	return max(1, m.Time) <= e.Stamp/1000
}

// isChunkOfEdited reports whether a chunk from the time at is part of an answer that has since been edited.
func (r *Record) isChunkOfEdited(f *deletion.Fields, at int64) bool {
	const slack = 60_000 // ms by which the stored answer can seem older than its chunks
	prefix := versionsPrefix(true)
	for e := range r.from(store.Hash(f.Group), prefix+strconv.FormatInt(at-slack, 10), prefix) {
		if id, _ := e.editedID(); id == string(f.ID) && e.User == string(f.Group) && at <= (e.Stamp+1)/1000 { // the time of the edit
			return true
		}
	}
	return false
}
