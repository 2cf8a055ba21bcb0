package grouplog

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/meter/msclock"
)

// After a failure, the entry node sends its unconfirmed messages again. A gateway drops the messages that it has had,
// but not those that it has only copied from another gateway's log. So the log recognizes these. It does not add such
// a repeat, and the members that have resumed from the log skip it. Other members may still need it.

// imported is the messages that were copied for the log's current version. The zero value is empty.
type imported struct {
	hashes  map[Position]struct{}    // by how much each message has advanced the position
	resumed map[push.Handle]struct{} // the connections that have resumed since
	at      uint32                   // ms clock of the first copy
}

// importedMS is how long the hashes are kept: longer than an entry node resends a message by default.
const importedMS = 60_000

// Repeat is the tag of a message that the log has already copied; see Log.HasResumed.
const Repeat Tag = 1

// copiedEntry is an entry from another gateway's log.
type copiedEntry struct {
	entry
	hash Position
}

func (i *imported) has(mark uint64) bool {
	_, ok := i.hashes[Position(0).after(mark)]
	return ok
}

func (i *imported) expire(now uint32) {
	if i.hashes != nil && msclock.Since(now, i.at) >= importedMS {
		*i = imported{}
	}
}

// noteImported records a message that was copied for a version of the log.
func (l *activeLog) noteImported(hash Position, version uint32) {
	l.lock()
	defer l.unlock()
	if version != l.version {
		return
	}
	if l.imported.hashes == nil {
		l.imported = imported{map[Position]struct{}{}, map[push.Handle]struct{}{}, l.set.Clock()}
	}
	l.imported.hashes[hash] = struct{}{}
}

// NoteResumed records that a connection's position was found at a place. So it has had the copied messages, or will
// read them.
func (log Log) NoteResumed(h push.Handle, p Place) {
	l := log.lock()
	defer l.unlock()
	if l.imported.hashes != nil && p.version == l.version {
		l.imported.resumed[h] = struct{}{}
	}
}

// HasResumed reports whether a connection must skip the messages with the tag Repeat.
func (log Log) HasResumed(h push.Handle) bool {
	l := log.lock()
	defer l.unlock()
	_, ok := l.imported.resumed[h]
	return ok
}
