// Package answers assembles streamed answers from their chunks. It does no I/O.
//
// A chunk travels like an ordinary message to its group, and each node that gets it adds it to its Table. A node holds
// an answer if it is subscribed to the group for that answer's sake, and has fetched the text so far. The entry node and
// one partner hold it before the first chunk is published, so a confirmed chunk is on two nodes. A node with members
// holds it from their join on.
//
// The first and the last chunk, and one in every announceEvery, go to all nodes. So a node knows at a join whether the
// group has an open answer, and asks no other node if it has none.
package answers

import (
	"bytes"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/message"
)

const (
	perGroupMax   = 32 // open answers, whose texts a new member's queue must take
	announceEvery = 10 * time.Second
	// partnerDelay is how much later than the entry node the other holders end an abandoned answer.
	partnerDelay = 5 * time.Second
	// textLinger is how long the last chunk can be retried. It is below the time for which the store remembers an ID.
	textLinger = 50 * time.Second
	// endLinger is how long the chunks of an ended answer are refused, for up to endedMax answers.
	endLinger = 10 * time.Minute
	endedMax  = 32768
	earlyMax  = 4096 // chunks of one answer that wait for an earlier chunk
)

// Knobs are the limits of answers.
type Knobs struct {
	Max  *knob.Int
	Idle *knob.Duration
}

// NewKnobs declares the knobs.
func NewKnobs(r *knob.Registry) Knobs {
	return Knobs{
		Max: r.Int(knob.Spec{Name: "answers.max", Unit: "answers", Risk: knob.Medium,
			Help: `Maximum number of streamed answers that are open in the fleet. Further answers are refused with the code "answers". Each can take "message.bytes_max" of memory on the nodes that hold its text.`}, 4096, 0, 1_000_000),
		Idle: r.Duration(knob.Spec{Name: "answers.idle_max", Risk: knob.Low,
			Help: "How long a streamed answer stays open without a chunk. After this time, it ends as incomplete."}, time.Minute, time.Second, time.Hour),
	}
}

// Key names an answer.
type Key struct{ Group, ID string }

// State is what nodes exchange about an answer.
type State struct {
	Key
	Event, From string
	Stored      bool
	TTL         time.Duration
	Began       int64 // see message.Chunk

	Text  []byte // of the chunks up to Count, as the inside of a JSON string
	Count uint32
	// Last is the number of the chunk that has ended the answer, or 0.
	Last                           uint32
	Incomplete, Abandoned, Deleted bool
}

// answer is the part of a State that a node has, with the node's role.
type answer struct {
	State
	Passed   uint32 // the highest chunk that has gone to this node's members
	EndShown bool   // the last chunk has
	Listens  bool   // the node is subscribed for this answer
	Held     bool   // and has fetched the text since
	Writes   bool   // it has taken the newest chunk from a back end
	Pairs    bool   // it must have a partner
	Partner  string // "" if there is none
	Owed     bool   // this node has yet to publish the end
	Touched  time.Time

	announced time.Time
	withheld  bool   // a member waits for the text until the node holds the answer
	head      []byte // the tail of the answer without text, once a deletion may cover it
	early     map[uint32][]byte
}

func (a *answer) isOpen() bool { return a.Last == 0 }

// lacksText reports whether the answer is known to have chunks that are not in Text.
func (a *answer) lacksText() bool { return a.Count < max(a.Passed, a.Last) }

// add appends a chunk, and those that have waited for it.
func (a *answer) add(number uint32, text []byte) {
	if number > a.Count+1 && a.Listens && len(a.early) < earlyMax {
		if a.early == nil {
			a.early = map[uint32][]byte{}
		}
		a.early[number] = bytes.Clone(text)
	}
	if number == a.Count+1 {
		a.Text, a.Count = append(a.Text, text...), number
		a.addEarly()
	}
}

func (a *answer) addEarly() {
	for text, ok := a.early[a.Count+1]; ok; text, ok = a.early[a.Count+1] {
		a.Text = append(a.Text, text...)
		a.Count++
	}
	if !a.lacksText() {
		a.early = nil
	}
}

func (a *answer) dropText() { a.Text, a.Count, a.early = nil, 0, nil }

// message returns the answer as one message with a text.
func (s *State) message(text []byte) message.Message {
	m := message.Message{Group: message.NewText(s.Group), ID: message.NewText(s.ID), Event: message.NewText(s.Event), From: message.NewText(s.From)}
	m.Data = slices.Concat([]byte{'"'}, text, []byte{'"'})
	return m
}

// Config is what New needs.
type Config struct {
	Knobs Knobs
	// Deleted reports whether a back end has deleted a message that was published at a time, in ms since 1970.
	Deleted func(tail []byte, at int64) bool
	// LatestDeletion returns the time of the latest deletion, in µs since 1970.
	LatestDeletion func() int64
	// Changed is told when the result of Holds may have changed. It must not wait, nor call the table.
	Changed func(group string)
}

// Table is the answers that a node knows of. It is safe for concurrent use.
type Table struct {
	Config
	opened atomic.Int64 // the number of open answers

	mu      sync.Mutex
	all     map[Key]*answer
	open    map[string][]*answer // by group, the oldest first
	ended   []*answer            // the oldest first
	cleaned int                  // of those, the first ones, which have no text
	owed    map[Key]*answer
}

// New returns an empty table.
func New(c Config) *Table {
	return &Table{Config: c, all: map[Key]*answer{}, open: map[string][]*answer{}, owed: map[Key]*answer{}}
}

// Open returns the number of open answers.
func (t *Table) Open() int64 { return t.opened.Load() }

// find does not allocate, and ends an answer that a back end has deleted.
func (t *Table) find(m *message.Message) *answer {
	a := t.all[Key{m.Group.View(), m.ID.View()}]
	if a != nil {
		t.checkDeleted(a)
	}
	return a
}

func (t *Table) create(s State) *answer {
	a := &answer{State: s, Touched: time.Now()}
	t.all[a.Key] = a
	t.open[a.Group] = append(t.open[a.Group], a)
	t.opened.Add(1)
	return a
}

func stateOf(m *message.Message) State {
	return State{Key: Key{string(m.Group.Val), string(m.ID.Val)}, Event: string(m.Event.Val), From: string(m.From.Val), Began: m.Chunk.Began}
}

// close takes an answer out of the open ones.
func (t *Table) close(a *answer) {
	t.open[a.Group] = slices.DeleteFunc(t.open[a.Group], func(other *answer) bool { return other == a })
	if len(t.open[a.Group]) == 0 {
		delete(t.open, a.Group)
	}
	t.opened.Add(-1)
	if a.Listens {
		t.Changed(a.Group)
	}
}

// end ends an open answer with the chunk that has a number.
func (t *Table) end(a *answer, last uint32) {
	t.close(a)
	a.Last, a.Touched = last, time.Now()
	t.ended = append(t.ended, a)
	if !a.Listens {
		a.dropText()
	}
}

func (t *Table) owe(a *answer) {
	a.Owed = true
	t.owed[a.Key] = a
}

func (t *Table) checkDeleted(a *answer) {
	if a.Deleted || a.Began/1000 > t.LatestDeletion()/1000 {
		return
	}
	if a.head == nil {
		empty := a.message(nil)
		a.head = empty.AppendTail(nil, nil)
	}
	if !t.Deleted(a.head, a.Began/1000) {
		return
	}
	a.Deleted = true
	if a.isOpen() {
		t.end(a, max(a.Count, a.Passed)+1)
		if a.Held {
			t.owe(a)
		}
	}
	a.dropText()
}

// Verdict says what a node does with a chunk that has arrived.
type Verdict struct {
	Repeat bool // the members have had it
	Lacks  bool // the node lacks earlier chunks, so its members may too
}

// Arrived adds a chunk that is about to go to this node's members.
func (t *Table) Arrived(m *message.Message) Verdict {
	c := &m.Chunk
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.find(m)
	if a == nil {
		a = t.create(stateOf(m))
		t.checkDeleted(a)
	}
	if a.EndShown || a.Deleted && !c.Deleted || c.Number <= a.Passed && !c.Done {
		return Verdict{Repeat: true}
	}
	a.Passed, a.EndShown = max(a.Passed, c.Number), c.Done
	if a.isOpen() {
		a.Writes = a.Writes && c.Number <= a.Count
		a.Stored, a.Touched = a.Stored || c.Stored, time.Now()
		a.add(c.Number, m.ChunkText())
	}
	if c.Done && a.isOpen() {
		a.Incomplete, a.Abandoned, a.Deleted = c.Incomplete, c.Abandoned, c.Deleted
		t.end(a, c.Number)
		if a.Deleted {
			a.dropText()
		}
		if a.Abandoned && a.Stored && a.Held && !a.lacksText() { // the other node may crash before it has stored the text
			t.owe(a)
		}
	}
	return Verdict{Lacks: a.isOpen() && a.lacksText()}
}

// SoFar returns the tails of the frames that give a member the open answers of a group. stale says that it has left
// out an answer that the node does not hold, and that may have ended.
func (t *Table) SoFar(group string) (tails [][]byte, stale bool) {
	if t.Open() == 0 {
		return nil, false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range slices.Clone(t.open[group]) {
		t.checkDeleted(a)
		if a.isOpen() && !a.Held {
			stale, a.withheld = true, true
		} else if a.isOpen() && a.Count > 0 {
			m := a.message(a.Text)
			m.Chunk = message.Chunk{IsFrame: true, Number: a.Count}
			tails = append(tails, m.AppendTail(nil, nil))
		}
	}
	return tails, stale
}
