package recent

import (
	"math"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/nametable"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Peers is the other nodes. No method waits. Only AskLogs and After may lead to calls of the set.
type Peers interface {
	// Changed reports a log that has begun or ended, or has become active or inactive. The node must get the messages of
	// every name that has a log.
	Changed(name Name)
	// Offer has the name's standby call Set.Hold, and Withdraw has it call Log.Release.
	Offer(name Name, at Position)
	Withdraw(name Name)
	// AskLogs has the name's owner put a query at one point in the order of the name's messages. There it calls cut on
	// this node, and Set.Answer on the other nodes with a log, or only on the node with the epoch from. cut may be called
	// again. If exact is false, some node may lack a message without knowing. steady is the time for which this node has
	// had the same link to the same owner. AskLogs returns false if there are no other nodes.
	AskLogs(name Name, from string, query []byte, cut func(), done func(answers [][]byte, exact bool, steady time.Duration)) bool
	// TrustsHeld is false while the node may have missed messages for its inactive logs without knowing yet.
	TrustsHeld() bool
	// LossDelay is the time after which all nodes know of a loss.
	LossDelay() time.Duration
	// After calls a function after a pause.
	After(pause time.Duration, f func())
}

// SetPeers connects the set to a fleet.
func (s *Set) SetPeers(p Peers) { s.peers.Store(&p) }

// SetInFleet says whether other nodes may have messages for this node's users and groups.
func (s *Set) SetInFleet(inFleet bool) {
	was := s.inFleet.Swap(inFleet)
	if log := s.Groups.Of([]byte(Broadcasts)); inFleet && !was && log.Exists() { // that log would never end, and never agree
		l := log.lock()
		defer l.unlock()
		l.agreed = l.agreed && !l.is(beganAlone)
	}
}

// InFleet returns the argument of SetInFleet.
func (s *Set) InFleet() bool { return s.inFleet.Load() }

// search is a log's queries to the other nodes. Only one runs at a time, so a reconnect storm costs a few queries. The
// lock of the log guards it.
type search struct {
	log Log
	// shownAt is when a client may first have got a provisional position, on the ms clock, or 0. A client that waits for
	// its own position gets none.
	shownAt uint32
	running bool
	waiting []request // for the next round
	cut     Index     // the log had the messages up to here when the others answered; 0 none
	cutPos  Position
	// confirmedAt is the time of Log.Confirm while confirmSlack keeps it out of record.changed, or 0.
	confirmedAt int64
}

type request struct {
	want    *Position
	older   bool   // see SearchOlder
	done    func() // may be nil
	entered uint32 // record.leftAt at the time of the request
}

// round is a search for the requests that were waiting when it began.
type round struct {
	requests []request
	from     string // epoch of the node whose messages are to be copied
	busy     int    // times that the only other logs had no positions yet
	restarts int    // times that the log to be copied was gone
	overlaps int    // times that the log to be copied had a message from after the cut
	waited   bool   // for a loss to become known

	copied    []entry
	formerAge time.Duration // of the oldest position that record.former has kept valid
}

const (
	wantsMax    = 16 // positions in a query; clients that return together have similar ones
	restartsMax = 2
	overlapsMax = 8
	busyMax     = 100
	busyPause   = 20 * time.Millisecond
	roundingMax = 2 * time.Millisecond // of an age that has passed through the clocks of two nodes
)

func (l locked) search() *search {
	if l.gone || len(l.stripe.searches) == 0 {
		return nil
	}
	return l.stripe.searches[l.row]
}

// Search calls done when the log has positions, and has the position want if another node knows it. want may be nil.
// done must not wait, and may be called before Search returns.
func (log Log) Search(want *Position, done func()) { log.searchNow(request{want: want, done: done}) }

// SearchOlder is like Search, and copies the older messages that other nodes have.
func (log Log) SearchOlder(done func()) { log.searchNow(request{older: true, done: done}) }

// Await is like Search without a position, but lets the searches of returning clients go first.
func (log Log) Await(done func()) {
	l := log.lock()
	s := log.enqueue(l, request{done: done})
	l.unlock()
	l.set.background.add(s)
}

func (log Log) searchNow(q request) {
	l := log.lock()
	s := log.enqueue(l, q)
	if s == nil {
		s = l.search()
	}
	s.runLocked(l)
}

// enqueue adds a request. It returns the log's search if that is new, and the caller must then have it run.
func (log Log) enqueue(l locked, q request) *search {
	q.entered = l.leftAt
	if s := l.search(); s != nil {
		s.add(l, q)
		return nil
	}
	s := &search{log: log}
	s.add(l, q)
	if l.stripe.searches == nil {
		l.stripe.searches = map[nametable.Row]*search{}
	}
	if !l.gone {
		l.stripe.searches[l.row] = s
	}
	return s
}

func (s *search) add(l locked, q request) {
	s.waiting = append(s.waiting, q)
	if q.want == nil && s.shownAt == 0 {
		s.shownAt = max(1, l.set.Clock())
	}
}

// hurry runs a search that has waited in the background, unless a client has needed it meanwhile.
func (s *search) hurry(done func()) {
	l := s.log.lock()
	if s.running || len(s.waiting) == 0 {
		l.unlock()
		done()
		return
	}
	s.waiting = append(s.waiting, request{done: done})
	s.runLocked(l)
}

// runLocked releases the lock.
func (s *search) runLocked(l locked) {
	starts := !s.running
	s.running = true
	if l.unlock(); starts {
		s.nextRound(nil)
	}
}

func (s *search) nextRound(finished []request) {
	l := s.log.lock()
	r := round{requests: s.waiting}
	s.waiting, s.running, s.cut = nil, len(r.requests) > 0, 0
	if !s.running && !l.gone {
		delete(l.stripe.searches, l.row)
		if len(l.stripe.searches) == 0 {
			l.stripe.searches = nil // frees the memory of a storm
		}
	}
	l.unlock()
	for _, q := range finished {
		if q.done != nil {
			q.done()
		}
	}
	if len(r.requests) > 0 {
		s.ask(new(r))
	}
}

// missing returns the wanted positions that the log does not have.
func (l locked) missing(r *round) (wants []uint64) {
	for _, q := range r.requests {
		if q.want == nil || len(wants) == wantsMax || slices.Contains(wants, uint64(*q.want)) {
			continue
		}
		if _, ok := l.findAny(*q.want); !ok {
			wants = append(wants, uint64(*q.want))
		}
	}
	return wants
}

func (r *round) hasWants() bool {
	return slices.ContainsFunc(r.requests, func(q request) bool { return q.want != nil || q.older })
}

func (r *round) wantsOlder() bool {
	return slices.ContainsFunc(r.requests, func(q request) bool { return q.older })
}

// connectionWaits reports whether the only connection of a user waits for this round to find its position.
func (r *round) connectionWaits(l locked) bool {
	return !l.is(hasSeveral) && slices.ContainsFunc(r.requests, func(q request) bool { return q.want != nil && q.entered == l.leftAt })
}

func (s *search) ask(r *round) {
	l := s.log.lock()
	q := query{from: r.from, wants: l.missing(r)}
	if r.wantsOlder() && l.agreed && len(q.wants) == 0 { // a log with the older messages has the oldest position of this one
		q.wants = append(q.wants, uint64(l.base))
	}
	needed := !l.gone && (!l.agreed || len(q.wants) > 0)
	if needed {
		q.name = l.name()
	}
	l.unlock()

	peers := l.set.peers.Load()
	done := func(answers [][]byte, exact bool, steady time.Duration) {
		s.answered(r, q.name, answers, exact, steady)
	}
	if needed && peers != nil && (*peers).AskLogs(q.name, r.from, q.encode(), s.noteCut, done) {
		return
	}
	l = s.log.lock()
	l.startOwn()
	l.unlock()
	s.nextRound(r.requests)
}

func (s *search) noteCut() {
	l := s.log.lock()
	defer l.unlock()
	s.cut, s.cutPos = l.head, l.position()
	l.confirm()
}

func (s *search) answered(r *round, name Name, answers [][]byte, exact bool, steady time.Duration) {
	l := s.log.lock()
	pause, again := s.decide(l, r, answers, exact)
	if name == (Name{Text: Broadcasts}) {
		l.compareChanges(answers, exact)
	}
	s.cut = 0
	l.unlock()
	s.log.reportCopied(name, r, steady)
	r.copied = nil
	l.shelf.enforceBytesMax()
	switch {
	case !again:
		s.nextRound(r.requests)
	case pause == 0:
		s.ask(r)
	default:
		(*l.set.peers.Load()).After(pause, func() { s.ask(r) })
	}
}

// decide applies the answers, or says when to ask again.
func (s *search) decide(l locked, r *round, answers [][]byte, exact bool) (pause time.Duration, again bool) {
	best, busy := bestAnswer(answers)
	copying := r.from != ""
	switch {
	case l.gone:
		return 0, false
	case best == nil && !busy && !copying && l.is(isUsed) && !r.hasWants(): // nobody is known to need other positions
	case (!exact || s.cut == 0) && !r.waited:
		r.waited = true
		return (*l.set.peers.Load()).LossDelay(), true
	case !exact || s.cut == 0:
		if !l.is(isUsed) { // nobody needs new positions, so Expire tries again
			l.postdate(s.confirmedAt)
			return 0, false
		}
	case copying && (best == nil || best.epoch != r.from) && r.restarts < restartsMax: // that log has ended meanwhile
		r.from = ""
		r.restarts++
		return 0, true
	case best == nil && busy && !l.agreed && r.busy < busyMax:
		r.busy++
		return busyPause, true
	case best == nil:
	case len(best.records) < best.count && !copying && !l.ofUsers && (s.lacks(l, r, best) || r.wantsOlder() && !l.agreed):
		r.from = best.epoch
		return 0, true
	case l.agreed && !s.lacks(l, r, best):
	case r.overlaps < overlapsMax && s.overlaps(l, best): // the next cut comes after that message on both nodes
		r.overlaps++
		return 0, true
	default:
		s.adopt(l, r, best)
	}
	if r.wantsOlder() {
		l.mark(isPartial, false)
	}
	l.startOwn()
	return 0, false
}

// lacks reports whether another log has a wanted position, or older messages that are wanted.
func (s *search) lacks(l locked, r *round, a *answer) bool {
	if a.found == 0 {
		return false
	}
	return len(l.missing(r)) > 0 || r.wantsOlder() && a.head == s.cutPos && Index(a.count) > s.cut-min(s.cut, l.first())
}

// overlaps reports whether a message that has arrived since the cut is also in an answer. After a failure, its entry node
// has sent it again, and only the other node had the first copy. An adoption would put it into the log twice.
func (s *search) overlaps(l locked, a *answer) bool {
	if l.head == s.cut {
		return false
	}
	steps := a.steps(l)
	for i := max(s.cut, l.first()); i < l.head; i++ {
		if steps[l.wrap(l.positionAt(i+1)-l.positionAt(i))] {
			return true
		}
	}
	return false
}

// startOwn makes the log's own positions valid, unless it has adopted others.
func (l locked) startOwn() {
	if !l.agreed && !l.gone {
		l.confirm() // if the search has had no cut
		l.shift(0)
		l.mark(beganAlone, false)
	}
}

// shift moves the positions of the messages, and makes them valid. Without the memory to write them into a group's
// messages, it empties the log and returns false.
func (l locked) shift(by Position) (whole bool) {
	l.base, whole = l.wrap(l.base+by), true
	entries := l.entries()
	for i := range entries {
		e := &entries[i]
		e.pos = l.wrap(e.pos + by)
		if !l.ofUsers && whole {
			before := l.cost(e.msg)
			e.msg, whole = restamp(l.set.Messages, e.msg, e.pos)
			l.account(l.cost(e.msg) - before)
		}
	}
	if !whole {
		l.dropAll()
	}
	l.agreed = true
	l.noteChange()
	l.offer()
	return whole
}

// adopt takes another node's position at the cut, and its messages before the cut.
func (s *search) adopt(l locked, r *round, a *answer) {
	if !l.agreed {
		l.postdate(s.confirmedAt)
	}
	older, base := a.messages(l)
	by := l.wrap(a.head - s.cutPos)
	shared := slices.IndexFunc(older, func(e entry) bool { return e.pos == l.base })
	if l.agreed && by == 0 && shared >= 0 {
		l.release(older[shared+1:])
		l.prepend(r, older[:shared+1], base)
		return
	}
	diverged := l.ofUsers && by != 0 && l.sharesPosition(base, older)
	if diverged && (l.is(hasSeveral|hasOlder) || l.is(isUsed) && !r.connectionWaits(l)) { // the positions of a connected client would pass a message that it lacks
		l.release(older)
		return
	}
	for l.first() < s.cut {
		l.dropOldest()
	}
	whole := l.first() == s.cut // else the log has overflowed since the cut
	switch {
	case l.ofUsers:
		l.show()
		l.mark(isUnissued, l.is(isUnissued) && a.unseen)
		l.changed, l.former, r.formerAge = min(l.changed, a.changed), by, s.formerAge(l)
		if diverged { // a client's position is found as it is, or not at all
			l.former, r.formerAge = 0, -1
		}
	case !a.touched && !l.is(isTouched):
		l.changed = min(l.changed, a.changed)
	case l.head == s.cut:
		l.changed = a.changed
	}
	l.baseChanged = a.changed
	if !whole || l.ofUsers {
		l.baseChanged = l.changed
	}
	if l.evictedAt = 0; a.overflowed || !whole {
		l.evictedAt = max(1, l.set.Clock())
	}
	l.mark(isTouched, a.touched || l.head != s.cut)
	l.mark(isPartial, len(older) < a.count)
	l.mark(beganAlone, false)
	l.mark(isAdopted, true)
	l.forgetLocal()
	l.version++
	l.basePublished = 0
	if l.shift(by) && whole {
		l.prepend(r, older, base)
		if a.baseChanged != 0 && l.base == a.base {
			l.baseChanged = a.baseChanged
		}
	} else {
		l.release(older)
	}
}

// sharesPosition reports whether another node's log has passed through one of this log's positions. If they have
// different positions at the cut, one of them lacks a message.
func (l locked) sharesPosition(base Position, entries []entry) bool {
	has := func(p Position) bool {
		_, ok := l.find(p)
		return ok
	}
	return has(base) || slices.ContainsFunc(entries, func(e entry) bool { return has(e.pos) })
}

// formerAge returns for how long clients may have had the positions that an adoption replaces. It is negative if none has.
func (s *search) formerAge(l locked) time.Duration {
	switch {
	case l.agreed || l.version > 0:
		return math.MaxInt64
	case s.shownAt == 0:
		return -1
	}
	return l.age(s.shownAt)
}

func (l locked) prepend(r *round, older []entry, base Position) {
	if len(older) == 0 || !l.reserve(len(older), 0) {
		l.release(older)
		return
	}
	for _, e := range older {
		l.set.Messages.Retain(e.msg, 1)
	}
	r.copied = older
	l.pushOlder(older, base)
	l.trim()
}

func (l locked) release(entries []entry) {
	for _, e := range entries {
		l.set.Messages.Release(e.msg)
	}
}

// reportCopied lets the log and its node recognize the repeats of copied messages, and releases the entries. A receiver
// may have lost a message to a failure, and need its repeat, if it is older than the message and than the link.
// That does not hold for a user's only connection while it waits for these very messages.
func (log Log) reportCopied(name Name, r *round, steady time.Duration) {
	copied := r.copied
	if len(copied) == 0 {
		return
	}
	set, needless := log.shelf.set, map[slab.Ref]bool{}
	for _, e := range copied {
		l := log.lock()
		safe := max(l.age(e.at)-roundingMax, steady)
		newer := r.formerAge < safe && (!l.is(isUsed) || !l.is(hasOlder) && (r.connectionWaits(l) || l.age(l.leftAt) < safe))
		l.unlock()
		if name.IsUser && newer || !name.IsUser && set.GroupIsNewer(name.Text, safe) {
			needless[e.msg] = true
		}
		if needless[e.msg] && set.Copied != nil {
			set.Copied(name, unstamped(set.Messages.Tail(e.msg)), e.at)
		}
	}
	l := log.lock()
	defer l.unlock()
	entries := l.entries()
	for i := range entries {
		entries[i].repeats = entries[i].repeats || needless[entries[i].msg]
	}
	l.mark(hasCopies, true)
	l.release(copied)
}
