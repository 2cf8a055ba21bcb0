package grouplog

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/meter/msclock"
)

// Peers is the other gateways of the groups.
type Peers interface {
	// AskLogs has the group's owner put a query at one point in the order of the group's messages. There
	// it calls cut on this node, and Set.Answer on the group's other gateways, or only on the gateway
	// with the epoch from. cut may be called again. If exact is false, some gateway may lack a message
	// without knowing. steady is the time for which this node has had the same link to the same owner.
	// AskLogs does not wait, and returns false if there are no other nodes.
	AskLogs(group, from string, query []byte, cut func(), done func(answers [][]byte, exact bool, steady time.Duration)) bool
	// LossDelay is the time after which all gateways know of a loss.
	LossDelay() time.Duration
	// After calls a function after a pause, and does not wait.
	After(pause time.Duration, f func())
}

// SetPeers connects the set to a fleet.
func (s *Set) SetPeers(p Peers) { s.peers.Store(&p) }

// search is the state of a log's queries to the other gateways. Only one runs at a time, so a
// reconnect storm costs a few queries.
type search struct {
	searching bool
	dropped   bool
	waiting   []request // for the next round
	cut       Index     // the log had the messages up to here when the others answered; 0 none
	cutPos    Position
	copied    []copiedEntry // not yet reported to Set.Copied; one reference each
}

type request struct {
	want  *Position
	older bool // see SearchOlder
	done  func()
}

// round is a search for the requests that were waiting when it began.
type round struct {
	requests []request
	from     string // epoch of the gateway whose messages are to be copied
	busy     int    // times that the only other logs had no positions yet
	restarts int    // times that the log to be copied was gone
	waited   bool   // for a loss to become known
}

const (
	wantsMax    = 16 // positions in a query; clients that return together have similar ones
	restartsMax = 2
	busyMax     = 100
	busyPause   = 20 * time.Millisecond

	roundingMax = 2 * time.Millisecond // of an age that has passed through the clocks of two nodes
)

// Search calls done when the log has positions, and has the position want if another gateway knows
// it. want may be nil. done must not wait, and may be called before Search returns.
func (log Log) Search(want *Position, done func()) { log.search(request{want: want, done: done}) }

// SearchOlder is like Search for a log that has positions. It copies the older messages that other nodes have.
func (log Log) SearchOlder(done func()) { log.search(request{older: true, done: done}) }

func (log Log) search(q request) {
	l := log.lock()
	l.waiting = append(l.waiting, q)
	idle := !l.searching
	l.searching = true
	if l.unlock(); idle {
		l.nextRound(nil)
	}
}

func (l *activeLog) nextRound(finished []request) {
	l.lock()
	r := &round{requests: l.waiting}
	l.waiting, l.searching, l.cut = nil, len(r.requests) > 0, 0
	l.unlock()
	for _, q := range finished {
		q.done()
	}
	if len(r.requests) > 0 {
		l.ask(r)
	}
}

// missing returns the wanted positions that the log does not have.
func (l *activeLog) missing(r *round) (wants []uint64) {
	seen := map[Position]bool{}
	for _, q := range r.requests {
		if q.want == nil || seen[*q.want] || len(wants) == wantsMax {
			continue
		}
		seen[*q.want] = true
		if _, ok := l.find(*q.want); !ok {
			wants = append(wants, uint64(*q.want))
		}
	}
	return wants
}

func (r *round) wantsOlder() bool {
	return slices.ContainsFunc(r.requests, func(q request) bool { return q.older })
}

// lacks reports whether another log that has some of the wanted positions is worth a copy.
func (l *activeLog) lacks(r *round, a *answer) bool {
	if len(l.missing(r)) > 0 && (a.found > 1 || !r.wantsOlder()) {
		return true
	}
	return r.wantsOlder() && a.head == l.cutPos && Index(a.count) > l.cut-min(l.cut, l.first())
}

func (l *activeLog) ask(r *round) {
	l.lock()
	q := query{from: r.from, wants: l.missing(r)}
	if r.wantsOlder() && l.agreed { // a log with the older messages has the oldest position of this one
		q.wants = append(q.wants, uint64(l.base))
	}
	needed := !l.dropped && (!l.agreed || len(q.wants) > 0)
	if needed {
		q.group = l.name()
	}
	l.unlock()
	peers := l.set.peers.Load()
	done := func(answers [][]byte, exact bool, steady time.Duration) {
		l.answered(r, q.group, answers, exact, steady)
	}
	if needed && peers != nil && (*peers).AskLogs(q.group, r.from, q.encode(), l.noteCut, done) {
		return
	}
	l.lock()
	l.startOwn()
	l.unlock()
	l.nextRound(r.requests)
}

func (l *activeLog) noteCut() {
	l.lock()
	defer l.unlock()
	l.cut, l.cutPos = l.head, l.positionAt(l.head)
}

func (l *activeLog) answered(r *round, group string, answers [][]byte, exact bool, steady time.Duration) {
	l.lock()
	pause, again := l.decide(r, answers, exact)
	copied, version := l.copied, l.version
	l.cut, l.copied = 0, nil
	l.unlock()
	l.set.enforceBytesMax()
	l.reportCopied(group, copied, version, steady)
	switch {
	case !again:
		l.nextRound(r.requests)
	case pause == 0:
		l.ask(r)
	default:
		(*l.set.peers.Load()).After(pause, func() { l.ask(r) })
	}
}

func (l *activeLog) reportCopied(group string, entries []copiedEntry, version uint32, steady time.Duration) {
	for _, e := range entries {
		age := time.Duration(msclock.Since(l.set.Clock(), e.at))*time.Millisecond - roundingMax
		safe := max(age, steady)
		if l.set.GroupIsNewer != nil && l.set.GroupIsNewer(group, safe) { // an older member may need the repeat replayed
			l.noteImported(e.hash, version)
		}
		if l.set.Copied != nil {
			l.set.Copied(group, unstamped(l.set.Messages.Tail(e.msg)), e.at, safe)
		}
		l.set.Messages.Release(e.msg)
	}
}

// decide applies the answers, or says when to ask again.
func (l *activeLog) decide(r *round, answers [][]byte, exact bool) (pause time.Duration, again bool) {
	best, busy := bestAnswer(answers)
	copying := r.from != ""
	switch {
	case l.dropped:
		return 0, false
	case (!exact || l.cut == 0) && !r.waited:
		r.waited = true
		return (*l.set.peers.Load()).LossDelay(), true
	case !exact || l.cut == 0:
	case copying && (best == nil || best.epoch != r.from) && r.restarts < restartsMax: // that log has ended meanwhile
		r.from = ""
		r.restarts++
		return 0, true
	case best == nil && busy && !l.agreed && r.busy < busyMax:
		r.busy++
		return busyPause, true
	case best == nil:
	case !l.agreed && best.count == 0: // there is nothing to copy
		l.adopt(best)
	case best.found > 0 && !copying && l.lacks(r, best):
		r.from = best.epoch
		return 0, true
	case best.found > 0 && copying || !l.agreed:
		l.adopt(best)
	}
	l.startOwn()
	return 0, false
}

// startOwn makes the log's own positions valid, unless it has adopted others.
func (l *activeLog) startOwn() {
	if !l.agreed && !l.dropped {
		l.restamp(0)
	}
}

// restamp shifts the positions of the messages, and writes them into the messages. Without memory for
// that, it starts an empty log and returns false.
func (l *activeLog) restamp(shift Position) bool {
	l.changed()
	messages := l.set.Messages
	l.renumbered()
	defer func() { l.agreed = true }()
	for i := range l.entries {
		e := &l.entries[i]
		msg, ok := stamp(messages, metaOf(messages.Meta(e.msg)), messages.Tail(e.msg), e.pos+shift)
		if !ok {
			l.interrupt()
			return false
		}
		l.account(l.cost(msg) - l.cost(e.msg))
		messages.Release(e.msg)
		e.msg, e.pos = msg, e.pos+shift
	}
	return true
}

// adopt takes another gateway's position at the cut, and its messages before the cut.
func (l *activeLog) adopt(a *answer) {
	older, base := a.messages(l.set)
	shift := a.head - l.cutPos
	if shared := slices.IndexFunc(older, func(e entry) bool { return e.pos == l.base }); l.agreed && shift == 0 && shared >= 0 {
		l.release(older[shared+1:])
		l.prepend(older[:shared+1], base)
		return
	}
	for l.first() < l.cut {
		l.dropOldest()
	}
	whole := l.first() == l.cut // else the log has overflowed since the cut
	l.forgetLocal()
	l.nextVersion()
	l.base += shift
	if l.restamp(shift) && whole {
		l.prepend(older, base)
	} else {
		l.release(older)
	}
}

func (l *activeLog) prepend(older []entry, base Position) {
	l.changed()
	before := base
	for _, e := range older {
		l.account(l.cost(e.msg))
		l.set.Messages.Retain(e.msg, 1)
		l.copied = append(l.copied, copiedEntry{e, e.pos - before})
		before = e.pos
	}
	l.entries, l.base = append(older, l.entries...), base
	l.trim()
}

func (l *activeLog) release(entries []entry) {
	for _, e := range entries {
		l.set.Messages.Release(e.msg)
	}
}
