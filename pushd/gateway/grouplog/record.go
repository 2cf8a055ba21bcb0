package grouplog

import (
	"slices"
	"sync"

	"github.com/pushfleet/pushfleet/pushd/gateway/grouptable"
)

// Most groups are idle, and their log is no more than a position. Such a log is only a record in the group table.
// While a log has messages or a search, it also has an activeLog on the heap. All operations work on an activeLog: one
// that finds none makes it from the record, and it turns into the record again when nothing is left in it.

// record is the part of a log that lasts while it is idle. It has 40 bytes.
type record struct {
	base    Position // before the first entry
	head    Index    // of the last message
	id      uint32   // tells the logs of one row apart; 0 if the group has no log
	version uint32   // changes when an index comes to mean another message
	used    uint32   // ms clock when the group last had members
	evicted uint32   // ms clock of the newest message that was dropped for lack of space; 0 for none
	localAt uint32   // ms clock of the last local message; 0 for none
	active  bool     // the stripe has an activeLog
	queued  bool     // the log is in Set.unused
}

// stripe is the lock of the logs whose rows have the same remainder.
type stripe struct {
	mu     sync.Mutex
	active map[grouptable.Row]*activeLog
	spare  *activeLog // saves an allocation for each operation on an idle log
}

const stripes = 256

// Log refers to the recent messages of one group. The zero value stands for no log. Its methods are safe for concurrent
// use, also after the log was dropped.
type Log struct {
	set *Set
	row grouptable.Row
	id  uint32
}

// Exists reports whether the value refers to a log.
func (log Log) Exists() bool { return log.set != nil }

// lock returns the state of the log, which is valid until unlock. The caller must not lock another log meanwhile.
func (log Log) lock() *activeLog {
	s := &log.set.stripes[log.row%stripes]
	s.mu.Lock()
	r := &log.set.records[log.row]
	switch {
	case r.id != log.id:
		return &activeLog{record: &record{head: firstIndex}, set: log.set, stripe: s, walked: slices.Repeat([]Index{firstIndex}, log.set.Loops),
			search: search{dropped: true}}
	case r.active:
		return s.active[log.row]
	}
	a := s.spare
	if a == nil {
		a = &activeLog{set: log.set, stripe: s, walked: make([]Index, log.set.Loops)}
		s.spare = a
	}
	a.record, a.row, a.agreed = r, log.row, true
	for loop := range a.walked {
		a.walked[loop] = r.head
	}
	return a
}

// lock is for a search, which keeps its activeLog in use.
func (l *activeLog) lock() { l.stripe.mu.Lock() }

// unlock keeps the activeLog only if the record cannot stand for it.
func (l *activeLog) unlock() {
	s := l.stripe
	switch idle := l.isIdle(); {
	case l.dropped:
	case idle && l.active:
		l.active = false
		delete(s.active, l.row)
	case !idle && !l.active:
		l.active = true
		s.active[l.row] = l
		s.spare = nil
	}
	s.mu.Unlock()
}

func (l *activeLog) isIdle() bool {
	behind := func(walked Index) bool { return walked != l.head } // such a loop still has a message, or a gap, to deliver
	return l.agreed && len(l.entries) == 0 && !l.searching && l.imported.hashes == nil && !slices.ContainsFunc(l.walked, behind)
}

// activeLogs returns the logs of a stripe that are not idle.
func (s *Set) activeLogs(i int, logs []Log) []Log {
	stripe := &s.stripes[i]
	stripe.mu.Lock()
	defer stripe.mu.Unlock()
	for row, l := range stripe.active {
		logs = append(logs, Log{s, row, l.id})
	}
	return logs
}
