package tap

import (
	"encoding/binary"
	"slices"
	"sync"

	"github.com/pushfleet/pushfleet/internal/api/teewire"
)

// Shard is where one loop, or some publishers, leave records. The mutex of a
// loop's shard is free but for the moments in which the flusher takes full
// chunks away.
type Shard struct {
	tap    *Tap
	source uint32

	known uint64 // tee that the loop has adopted; owned by the loop

	mu      sync.Mutex
	run     *run
	cur     *chunk
	full    []*chunk
	last    int64 // time of the last record, ns
	books   books
	torn    []tornConn // not told yet, from head on
	head    int
	users   map[uint64]struct{} // hashes of users that are torn
	names   [][]byte            // of them, not told yet
	all     teewire.Drop        // not told yet: everything is torn
	hide    *hider              // nil: names are kept
	why     teewire.Drop        // of the record that was lost
	msg     teewire.Message     // a local one would escape to the heap
	scratch []byte
	blank   []byte // what stands for data
	entries uint64
	timed   int64 // the clock at the start of an append that is timed
	likely  int64 // ns that it takes at most
	cpu     int64 // ns, estimated
	joining bool
}

type tornConn struct {
	conn uint64
	why  teewire.Drop
}

// Bounds of what is done on the way, so that no append takes long.
const (
	timeEvery = 64 // of how many appends one is timed
	// An append that took so many ns, and one more for each byte, was
	// interrupted: on a busy machine that would count for much more than all
	// appends together.
	interrupted = 2000
	tellPer     = 32  // torn connections told by an append
	tellFlush   = 128 // by a flush
	tornUsers   = 1024
)

// begin forgets the tee before.
func (s *Shard) begin(r *run) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.run, s.cur, s.full, s.books, s.cpu = r, nil, nil, books{}, 0
	s.torn, s.head, s.users, s.names, s.all = nil, 0, nil, nil, teewire.DropNone
	s.joining = s.source <= uint32(len(s.tap.loops))
	s.hide = r.key.hider()
}

// verdict on a record.
type verdict uint8

const (
	off  verdict = iota // no tee, or not the one that the loop knows
	lost                // counted as dropped; the mutex is held
	kept                // to be appended; the mutex is held
)

// enter begins an append of about size bytes. Unless it is off, s.mu is held
// when it returns.
func (s *Shard) enter(run uint64, k teewire.Kind, size int) verdict {
	s.mu.Lock()
	r := s.run
	if r == nil || r.number != run || r.over.Load() {
		s.mu.Unlock()
		return off
	}
	if s.entries++; s.entries%timeEvery == 0 {
		s.timed, s.likely = s.tap.Clock(), interrupted+int64(size)
	}
	s.books.seen[k]++
	if s.head < len(s.torn) || len(s.names) > 0 || s.all != teewire.DropNone {
		s.tell(tellPer)
	}
	switch {
	case size > teewire.RecordMax:
		s.why = teewire.DropSize
	case !s.room(size):
		s.why = teewire.DropBuffer
	default:
		s.books.sent[k]++
		return kept
	}
	s.books.dropped[k][s.why]++
	return lost
}

// room makes sure that cur can take size bytes.
func (s *Shard) room(size int) bool {
	p := &s.run.pool
	if s.cur == nil {
		if s.cur = p.take(s.source); s.cur == nil {
			return false
		}
	}
	return size <= recordSmall || p.more(s.cur, size)
}

// at is the time of a record: within a source none is before its predecessor.
func (s *Shard) at(ns int64) int64 {
	s.last = max(s.last, ns)
	return s.last
}

// exit ends an append, and s.mu.
func (s *Shard) exit() {
	s.handOver()
	if s.timed != 0 {
		s.cpu += timeEvery * min(s.likely, max(0, s.tap.Clock()-s.timed-s.tap.reading))
		s.timed = 0
	}
	s.mu.Unlock()
}

// handOver leaves a full chunk to the flusher.
func (s *Shard) handOver() {
	if s.cur == nil || s.cur.Len() < s.run.pool.size {
		return
	}
	s.full = append(s.full, s.cur)
	s.cur = nil
	select {
	case s.tap.wake <- struct{}{}:
	default:
	}
}

// take appends the full chunks to list, and with partial the one that is being
// filled.
func (s *Shard) take(list []*chunk, partial bool) []*chunk {
	s.mu.Lock()
	defer s.mu.Unlock()
	list = append(list, s.full...)
	clear(s.full)
	s.full = s.full[:0]
	if partial {
		s.tell(tellFlush)
		if s.cur != nil && s.cur.Records() > 0 {
			list = append(list, s.cur)
			s.cur = nil
		}
	}
	return list
}

// waiting is the size of what waits to be handed over.
func (s *Shard) waiting() (n int64) {
	for _, c := range s.full {
		n += int64(c.Len())
	}
	if s.cur != nil {
		n += int64(s.cur.Len())
	}
	return n
}

// What a loop tells of its connections. Those that return a bool say by false
// that the record was left out for want of room: its connection has a hole,
// the reader is told, and of all that follows Lost is to be called.

// Adopt makes the loop's records part of the tee that State told.
func (s *Shard) Adopt(run uint64) { s.known = run }

// recordHead is more than a record takes beside names and data.
const recordHead = 64

// Open tells of a connection. Users and groups are redacted here.
func (s *Shard) Open(o *teewire.Open) (whole bool) {
	n := recordHead + binary.MaxVarintLen32*len(o.GroupSizes)
	for _, names := range [...][]string{o.Users, o.Groups} {
		for _, name := range names {
			n += len(name) + 2
		}
		if len(names) > teewire.NamesMax {
			n += teewire.RecordMax
		}
	}
	switch s.enter(s.known, teewire.KindOpen, n) {
	case off:
		return true
	case lost:
		s.books.torn++ // its reader has not heard of it
		s.exit()
		return false
	}
	o.At = s.at(o.At)
	s.hide.all(o.Users)
	s.hide.all(o.Groups)
	s.cur.Open(o)
	s.books.conns++
	if o.Joined {
		s.books.joined++
	}
	s.exit()
	return true
}

// In tells of a client's command. known says that it is JSON that the node
// understood; of what is not, the size is told only.
func (s *Shard) In(at int64, conn uint64, data []byte, known bool) (whole bool) {
	switch s.enter(s.known, teewire.KindIn, recordHead+len(data)) {
	case off:
		return true
	case lost:
		return s.tear(conn)
	}
	s.scratch = append(s.scratch[:0], data...)
	s.redactCommand(s.scratch, known)
	s.cur.In(s.at(at), conn, s.scratch)
	s.exit()
	return true
}

// Out tells of a flush.
func (s *Shard) Out(o *teewire.Out) (whole bool) {
	switch s.enter(s.known, teewire.KindOut, recordHead) {
	case off:
		return true
	case lost:
		return s.tear(o.Conn)
	}
	o.At = s.at(o.At)
	s.cur.Out(o)
	s.exit()
	return true
}

// Close tells of an end. If there is no room, it is told as torn.
func (s *Shard) Close(c *teewire.Close) {
	switch s.enter(s.known, teewire.KindClose, recordHead) {
	case off:
		return
	case lost:
		s.tear(c.Conn)
		return
	}
	c.At = s.at(c.At)
	s.cur.Close(c)
	s.books.conns--
	s.exit()
}

// Lost counts a record of a connection that has a hole.
func (s *Shard) Lost(k teewire.Kind) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.run; r != nil && r.number == s.known && !r.over.Load() {
		s.books.seen[k]++
		s.books.dropped[k][teewire.DropTorn]++
	}
}

// Leave takes a connection out of the sample: with DropTorn because of its
// user, else because the sample became smaller. Its reader is told.
func (s *Shard) Leave(conn uint64, why teewire.Drop) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.run; r != nil && r.number == s.known && !r.over.Load() {
		s.leave(conn, why)
		s.tell(tellPer)
		s.handOver()
	}
}

// tear is called, with s.mu held, for a record that was left out.
func (s *Shard) tear(conn uint64) (whole bool) {
	s.leave(conn, s.why)
	s.exit()
	return false
}

func (s *Shard) leave(conn uint64, why teewire.Drop) {
	s.torn = append(s.torn, tornConn{conn, why})
	s.books.conns--
	if why != teewire.DropSample {
		s.books.torn++
	}
}

// Spent adds to what the tee costs: ns that a loop has computed for it beside
// its records.
func (s *Shard) Spent(ns int64) {
	s.mu.Lock()
	s.cpu += ns
	s.mu.Unlock()
}

// Joining says whether the loop still adds connections that were open before.
func (s *Shard) Joining(on bool) {
	s.mu.Lock()
	s.joining = on
	s.mu.Unlock()
}

// Roomy tells whether there is room to add open connections: they must take it
// from nobody.
func (s *Shard) Roomy() bool {
	r := s.tap.run.Load()
	return r != nil && r.pool.roomy() && r.taken.Load() < s.tap.Knobs.Rate.Get()/2
}

// Pace is how long to wait after having computed for ns, so that adding open
// connections takes half of tap.cpu_percent_max.
func (s *Shard) Pace(ns int64) int64 {
	return int64(float64(ns) * 2 * 100 * float64(len(s.tap.loops)) / s.tap.Knobs.CPU.Get())
}

// Publish mirrors a message that the node was given, if its user is in the
// sample or on a connection that is; messages to groups and to everybody
// always. The time is made one that does not run backwards. Its slices are not
// kept.
func (t *Tap) Publish(m *teewire.Message) {
	r := t.run.Load()
	if r == nil {
		return
	}
	h := uint64(0)
	switch {
	case len(m.User) > 0:
		if h = hash(m.User); stepAt(h) >= r.steps.Load() && !r.also.has(h) {
			return
		}
	case len(m.Group) > 0:
		h = hash(m.Group)
	}
	t.pubOf(h).publish(r, h, m)
}

// pubOf chooses the shard: all messages of a user go to one, in their order.
func (t *Tap) pubOf(h uint64) *Shard { return t.pubs[uint32(h)%uint32(len(t.pubs))] }

func (s *Shard) publish(r *run, h uint64, m *teewire.Message) {
	user := len(m.User) > 0
	v := s.enter(r.number, teewire.KindPublish, recordHead+len(m.User)+len(m.Group)+len(m.ID)+len(m.Key)+len(m.Data))
	if v == off {
		return
	}
	_, torn := s.users[h]
	switch {
	case v == lost && user && !torn:
		s.tearUser(h, m.User)
	case v == lost && !user:
		s.all = s.why
	case v == lost:
	case user && torn:
		s.books.sent[teewire.KindPublish]--
		s.books.dropped[teewire.KindPublish][teewire.DropTorn]++
	default:
		s.append(m)
	}
	s.exit()
}

// append writes a message, redacted.
func (s *Shard) append(m *teewire.Message) {
	to := &s.msg
	*to = *m
	to.At = s.at(m.At)
	s.scratch = s.scratch[:0]
	if s.run.o.Redact != teewire.RedactOff {
		s.blank = slices.Grow(s.blank[:0], len(m.Data))[:len(m.Data)]
		blank(s.blank)
		to.Data = s.blank
	}
	if s.hide != nil {
		to.User, to.Group, to.ID, to.Key = s.hidden(m.User), s.hidden(m.Group), s.hidden(m.ID), s.hidden(m.Key)
	}
	s.cur.Publish(to)
	*to = teewire.Message{}
}

// hidden replaces a name, in memory of scratch.
func (s *Shard) hidden(name []byte) []byte {
	start := len(s.scratch)
	s.scratch = s.hide.append(s.scratch, name)
	return s.scratch[start:]
}
