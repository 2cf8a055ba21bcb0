package backlog

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
	"github.com/pushfleet/pushfleet/pushd/store/surplus"
)

// An edit is a record in a subject of its own, which names the position and time of the message's first version. A
// sweep removes the earlier versions from the log, so the history is the remaining first versions, merged by position
// with the latest edits. An edit always follows its first version, so the edits of a page lie after the page's start.

// edits reads the latest edit of each message of a user or group, the most recent edit first.
type edits struct {
	descent
	seen map[deletion.Identity]bool
}

// mayHaveChanges is false for a store that has neither edits nor deleted frames. The record of deletions learns of both
// before the log does, unless a restore brings them.
func (r *Reader) mayHaveChanges() bool {
	return r.config.Deletions.Latest() != 0 || r.log.Restored().Upto != 0
}

// editsAfter returns the edits that were stored after a position.
func (r *Reader) editsAfter(group bool, name []byte, after, confirmed uint64) *edits {
	return &edits{seen: map[deletion.Identity]bool{}, descent: descent{reader: r, subject: streams.SubjectOf(store.KindEdit, group, name),
		confirmed: confirmed, count: batchMessages / 4, before: math.MaxUint64, after: after, ended: !r.mayHaveChanges()}}
}

// takeLatest takes the next edit, and returns it with the position of its first version. It is false if the message has
// a later edit.
func (e *edits) takeLatest() (m store.Message, identity deletion.Identity, latest bool) {
	m = e.read[0]
	e.take()
	identity, m.Seq = deletion.IdentityOf(&m)
	latest = !e.seen[identity]
	e.seen[identity] = true
	return m, identity, latest
}

// each calls f with all results of takeLatest that are the latest.
func (e *edits) each(ctx context.Context, f func(store.Message, deletion.Identity)) error {
	for {
		next, err := e.next(ctx)
		if err != nil || next.Seq == 0 {
			return err
		}
		if m, identity, latest := e.takeLatest(); latest {
			f(m, identity)
		}
	}
}

// replaces reports whether an edit that was taken belongs to a first version.
func (e *edits) replaces(m *store.Message) bool {
	if len(e.seen) == 0 {
		return false
	}
	identity, _ := deletion.IdentityOf(m)
	return e.seen[identity]
}

// editIsReadable reports whether the message of an edit is neither deleted nor expired. An edit does not extend its life.
func (r *Reader) editIsReadable(m *store.Message, identity deletion.Identity) bool {
	ageMax := r.log.Info().Config.MaxAge
	if cutoff := r.cutoffOf(m.Group, m.To); cutoff > 0 && identity.Time <= cutoff {
		return false
	}
	return r.config.Deletions.DeletedAt(m) == 0 && !r.hasExpired(m) && (ageMax == 0 || r.now().Sub(time.UnixMilli(identity.Time)) < ageMax)
}

func (r *Reader) hasExpired(m *store.Message) bool {
	return m.Until != 0 && r.now().UnixMilli() > m.Until
}

// withEdited adds the edited messages after a position to the lives of a name, unless their first version is among them.
func (r *Reader) withEdited(ctx context.Context, lives []surplus.Life, name *store.Message, after, confirmed uint64) ([]surplus.Life, error) {
	cleared := r.config.Deletions.Cleared(name.Group, name.To)
	err := r.editsAfter(name.Group, name.To, after, confirmed).each(ctx, func(m store.Message, identity deletion.Identity) {
		if m.Seq > after && identity.Time > cleared {
			lives = append(lives, surplus.Life{Seq: m.Seq, Stored: identity.Time, Deleted: r.config.Deletions.DeletedAt(&m)})
		}
	})
	slices.SortStableFunc(lives, func(a, b surplus.Life) int { return cmp.Compare(a.Seq, b.Seq) })
	return slices.CompactFunc(lives, func(a, b surplus.Life) bool { return a.Seq == b.Seq }), err
}

// insertByPosition adds a message to a list that is sorted by position.
func insertByPosition(list []store.Message, m store.Message) []store.Message {
	at, _ := slices.BinarySearchFunc(list, m.Seq, func(other store.Message, seq uint64) int { return cmp.Compare(other.Seq, seq) })
	return slices.Insert(list, at, m)
}
