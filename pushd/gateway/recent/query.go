package recent

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// query asks another gateway about its log.
type query struct {
	name  Name
	from  string   // the node with this epoch is to send a group's messages. All nodes send a user's
	wants []uint64 // positions
}

// answer describes another gateway's log at the cut.
type answer struct {
	epoch   string // empty if the log has no positions
	busy    bool   // the log is about to get its positions
	head    Position
	found   int // of the wanted positions
	count   int
	base    Position // before records
	records [][]byte

	changed, baseChanged int64 // see record
	touched, overflowed  bool
	unseen               bool // until this query; see isUnseen
}

// Fields of queries, answers and their messages.
const (
	fieldName = iota + 1
	fieldEpoch
	fieldWants
	fieldBusy
	fieldHead
	fieldFound
	fieldCount
	fieldBase
	fieldMessage
	fieldPosition
	fieldAge  // ms
	fieldLeft // ms until the ttl ends, plus 1
	fieldClass
	fieldTail
	fieldPublished
	fieldChanged
	fieldUntouched
	fieldOverflowed
	fieldBaseChanged
	fieldUnseen
)

// userPrefix marks a user in a query. No group begins with it, so release 0.9.0 answers that it has no such log.
const userPrefix = "\x00"

func (q *query) encode() []byte {
	var e handover.Enc
	if q.name.IsUser {
		e.Text(fieldName, userPrefix+q.name.Text)
	} else {
		e.Text(fieldName, q.name.Text)
	}
	e.Text(fieldEpoch, q.from)
	e.List(fieldWants, q.wants...)
	return e
}

func decodeQuery(b []byte) (q query) {
	for r := handover.Read(b); r.Next(); {
		switch r.Num {
		case fieldName:
			q.name.Text, q.name.IsUser = strings.CutPrefix(r.Text(), userPrefix)
		case fieldEpoch:
			q.from = r.Text()
		case fieldWants:
			q.wants = r.List(nil)
		}
	}
	return q
}

// Answer responds to a query of another gateway, with at most bytesMax of messages. It returns nil if
// this node has nothing to report about the name. epoch is this node's.
func (s *Set) Answer(encoded []byte, epoch string, bytesMax int64) []byte {
	q := decodeQuery(encoded)
	log := s.Of(q.name)
	if !log.Exists() {
		return nil
	}
	l := log.lock()
	defer l.unlock()
	var e handover.Enc
	if !l.agreed {
		if search := l.search(); search != nil && search.cut != 0 { // its own query came first, so the asking gateway must not start positions of its own
			e.Uint(fieldBusy, 1)
		}
		if q.name == (Name{Text: Broadcasts}) { // every node gets those without a subscription
			l.describeChanges(&e)
		}
		return e
	}
	e.Bool(fieldUnseen, l.is(isUnseen))
	l.show()
	l.dropExpired()
	found := 0
	for _, want := range q.wants {
		if _, ok := l.find(Position(want)); ok {
			found++
		}
	}
	e.Text(fieldEpoch, epoch)
	e.Uint(fieldHead, uint64(l.position()))
	e.Uint(fieldFound, uint64(found))
	l.describeChanges(&e)
	e.Bool(fieldOverflowed, l.evictedAt != 0)
	from := l.head
	for ; (q.from == epoch || l.ofUsers) && from > l.first(); from-- {
		if bytesMax -= l.cost(l.entryAt(from).msg); bytesMax < 0 {
			break
		}
	}
	if from == l.first() && !l.ofUsers {
		e.Uint(fieldBaseChanged, uint64(max(1, l.baseChanged)))
	}
	e.Uint(fieldBase, uint64(l.positionAt(from)))
	for _, entry := range l.entries()[from-l.first():] {
		e.Bytes(fieldMessage, s.encodeMessage(entry))
	}
	return e
}

func (l locked) describeChanges(e *handover.Enc) {
	e.Uint(fieldCount, uint64(l.len()))
	e.Uint(fieldChanged, uint64(max(1, l.changed)))
	e.Bool(fieldUntouched, !l.is(isTouched))
}

func (s *Set) encodeMessage(entry entry) (e handover.Enc) {
	now, meta := s.Clock(), s.Messages.Meta(entry.msg)
	e.Uint(fieldPosition, uint64(entry.pos))
	e.Uint(fieldAge, uint64(now-entry.at))
	if meta.Deadline != 0 {
		e.Uint(fieldLeft, 1+uint64(max(0, int32(meta.Deadline-now))))
	}
	e.Uint(fieldClass, uint64(meta.Class))
	e.Uint(fieldPublished, uint64(meta.Published))
	e.Bytes(fieldTail, s.Messages.Tail(entry.msg))
	return e
}

// bestAnswer prefers the most wanted positions, then the most messages.
func bestAnswer(encoded [][]byte) (best *answer, busy bool) {
	for _, b := range encoded {
		switch a := decodeAnswer(b); {
		case a == nil:
		case a.busy:
			busy = true
		case a.epoch == "":
		case best == nil || cmp.Or(a.found-best.found, len(a.records)-len(best.records), a.count-best.count) > 0:
			best = a
		}
	}
	return best, busy
}

func decodeAnswer(b []byte) *answer {
	a, r := &answer{touched: true, changed: time.Now().UnixMicro()}, handover.Read(b)
	for r.Next() {
		switch r.Num {
		case fieldEpoch:
			a.epoch = r.Text()
		case fieldBusy:
			a.busy = true
		case fieldHead:
			a.head = Position(r.Uint)
		case fieldFound:
			a.found = int(min(r.Uint, wantsMax))
		case fieldCount:
			a.count = int(uint32(r.Uint))
		case fieldBase:
			a.base = Position(r.Uint)
		case fieldBaseChanged:
			a.baseChanged = int64(r.Uint)
		case fieldChanged:
			a.changed = int64(r.Uint)
		case fieldUntouched:
			a.touched = false
		case fieldUnseen:
			a.unseen = true
		case fieldOverflowed:
			a.overflowed = true
		case fieldMessage:
			a.records = append(a.records, r.Raw)
		}
	}
	if r.Err != nil || len(b) == 0 {
		return nil
	}
	return a
}

// steps returns by how much each message of an answer advances the position.
func (a *answer) steps(l locked) map[Position]bool {
	steps, before := make(map[Position]bool, len(a.records)), a.base
	for _, record := range a.records {
		for r := handover.Read(record); r.Next(); {
			if r.Num == fieldPosition {
				steps[l.wrap(Position(r.Uint)-before)], before = true, Position(r.Uint)
			}
		}
	}
	return steps
}

// messages returns the newest messages of an answer that fit into memory, and the position before them.
func (a *answer) messages(l locked) (entries []entry, base Position) {
	s := l.set
	base, now := a.base, s.Clock()
	for _, record := range slices.Backward(a.records) {
		var e entry
		var meta slab.Meta
		var tail []byte
		e.at = now
		for r := handover.Read(record); r.Next(); {
			switch r.Num {
			case fieldPosition:
				e.pos = Position(r.Uint)
			case fieldAge:
				e.at = now - uint32(r.Uint)
			case fieldLeft:
				meta.Deadline = max(1, now+uint32(r.Uint-1))
			case fieldClass:
				meta.Class = push.Class(min(r.Uint, uint64(push.ClassCount)-1))
			case fieldPublished:
				meta.Published = int64(r.Uint)
			case fieldTail:
				tail = r.Raw
			}
		}
		meta.At = s.Nanos() - int64(now-e.at)*1e6
		var ok bool
		if l.ofUsers {
			var room []byte
			e.msg, room, ok = s.Messages.New(len(tail), meta)
			copy(room, tail)
		} else {
			e.msg, ok = stamp(s.Messages, meta, tail, e.pos)
		}
		if !ok {
			base = e.pos
			break
		}
		entries = append(entries, e)
	}
	slices.Reverse(entries)
	return entries, base
}
