package slab

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// Outgoing tells a successor of messages, each once, however many queues and rings
// hold it. They go over a link of their own, by a goroutine: who names one does not
// wait, and may have a descriptor table in which the link is none. Safe for concurrent
// use.
type Outgoing struct {
	m     *Messages
	more  chan struct{} // there is something to send
	ended chan struct{}

	mu   sync.Mutex
	link *handover.Link
	err  error
	told map[Ref]struct{} // one reference each, so that no other message gets the name
	ids  []Ref            // of them, those with an id that nobody had had
	enc  handover.Enc
	end  bool
}

// NewOutgoing tells them by link, until End or Close.
func NewOutgoing(m *Messages, link *handover.Link) *Outgoing {
	o := &Outgoing{m: m, link: link, told: map[Ref]struct{}{}, more: make(chan struct{}, 1), ended: make(chan struct{})}
	go o.run() // ended by End and Close
	return o
}

func (o *Outgoing) run() {
	defer close(o.ended)
	for range o.more {
		for {
			o.mu.Lock()
			all, err := o.link.Try()
			end := o.end && all
			o.err = err
			o.mu.Unlock()
			if err != nil || end {
				return
			}
			if all {
				break
			}
			// The other end reads on, or has ended, which is told as well.
			_, _ = unix.Poll([]unix.PollFd{{Fd: int32(o.link.FD), Events: unix.POLLOUT}}, -1)
		}
	}
}

// Record is a KindMessage record. A KindUnheard record has only the name and the ID.
//
//handover:record
type Record struct {
	Name      uint64     `handover:"1"`
	at        int64      `handover:"2"`
	published int64      `handover:"11"`
	deadline  uint32     `handover:"3"`
	key       uint32     `handover:"4"`
	class     push.Class `handover:"5"`
	transit   Age        `handover:"10"`
	tail      []byte     `handover:"7"`
	origin    Origin     `handover:"8,omitempty"`
	id        uint32     `handover:"6"` // not in a KindMessage record; see KindUnheard
	Clock     uint32     `handover:"9"` // of the writer, in a record for another node
}

// Name returns what a message is called on the way. Flush sends it.
func (o *Outgoing) Name(r Ref) uint64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	if _, ok := o.told[r]; ok {
		return uint64(r)
	}
	o.m.Retain(r, 1)
	o.told[r] = struct{}{}
	meta := o.m.Meta(r)
	if atomic.LoadUint32(&meta.ID) != 0 {
		o.ids = append(o.ids, r)
	}
	record := o.m.Describe(uint64(r), r)
	o.enc = o.enc[:0]
	record.Append(&o.enc)
	o.link.Add(handover.KindMessage, o.enc)
	return uint64(r)
}

// Named returns the number of messages that have a name.
func (o *Outgoing) Named() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.told)
}

// Describe returns the record of a message, for Restore in another process. The record refers to the message.
func (m *Messages) Describe(name uint64, r Ref) Record {
	meta := m.Meta(r)
	return Record{Name: name, at: meta.At, published: meta.Published, deadline: meta.Deadline, key: meta.Key, class: meta.Class, transit: meta.Transit,
		tail: m.Tail(r), origin: m.Origin(r)}
}

// Flush has what has a name sent, and does not wait for it.
func (o *Outgoing) Flush() {
	select {
	case o.more <- struct{}{}:
	default:
	}
}

// behindMax is what may wait to be sent while there is time.
const behindMax = 1 << 20

// Behind tells that enough waits to be sent.
func (o *Outgoing) Behind() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.link.Waiting() > behindMax
}

// Forsake gives up messages that nobody else holds and no connection has had: their
// ids may come again. Call it before a successor is told of ids.
func (o *Outgoing) Forsake() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, r := range o.ids {
		if meta := o.m.Meta(r); atomic.LoadInt32(&meta.refs) == 1 && atomic.LoadUint32(&meta.ID) != 0 {
			o.m.Unheard(meta)
			o.m.Heard(r)
		}
	}
}

// End says that there are no more, and which of them no connection has had yet. It
// returns when all are sent.
func (o *Outgoing) End() error {
	o.mu.Lock()
	for _, r := range o.ids {
		if id := atomic.LoadUint32(&o.m.Meta(r).ID); id != 0 {
			o.enc = o.enc[:0]
			record := Record{Name: uint64(r), id: id}
			record.Append(&o.enc)
			o.link.Add(handover.KindUnheard, o.enc)
		}
	}
	o.link.Add(handover.KindEnd, nil)
	o.end = true
	o.mu.Unlock()
	o.Flush()
	<-o.ended
	return o.err
}

// Close lets the messages go, for a node that goes on. The link must have ended.
func (o *Outgoing) Close() {
	o.mu.Lock()
	o.end = true
	o.mu.Unlock()
	o.Flush()
	<-o.ended
	for r := range o.told {
		o.m.Release(r)
	}
	o.told = nil
}

// Incoming is the other end of Outgoing.
type Incoming struct {
	m    *Messages
	mu   sync.Mutex
	more *sync.Cond
	refs map[uint64]Ref // one reference each
	ids  []uint64       // the names of the messages with an id
	err  error          // after which none come
}

// NewIncoming makes one; call Run.
func NewIncoming(m *Messages) *Incoming {
	in := &Incoming{m: m, refs: map[uint64]Ref{}}
	in.more = sync.NewCond(&in.mu)
	return in
}

// Run takes messages in until there are no more.
func (in *Incoming) Run(link *handover.Link) error {
	for {
		k, record, err := link.Next()
		switch {
		case err != nil:
		case k == handover.KindMessage:
			err = in.take(record)
		case k == handover.KindUnheard:
			err = in.unheard(record)
		}
		if err != nil || k == handover.KindEnd {
			in.mu.Lock()
			if in.err = err; err == nil {
				in.err = io.EOF
			}
			in.more.Broadcast()
			in.mu.Unlock()
			return err
		}
	}
}

func (in *Incoming) take(record []byte) error {
	var saved Record
	if err := saved.Decode(record); err != nil {
		return err
	}
	r, err := in.m.Restore(&saved)
	if err != nil {
		return err
	}
	in.mu.Lock()
	in.refs[saved.Name] = r
	if in.m.Meta(r).ID != 0 {
		in.ids = append(in.ids, saved.Name)
	}
	in.more.Broadcast()
	in.mu.Unlock()
	return nil
}

// Restore creates the message of a record, and returns a reference that is the caller's.
func (m *Messages) Restore(saved *Record) (Ref, error) {
	meta := Meta{At: saved.at, Published: saved.published, Deadline: saved.deadline, Key: saved.key, Class: saved.class, Transit: saved.transit,
		ID: saved.id, Stored: saved.origin != Origin{}}
	r, tail, ok := m.make(len(saved.tail), meta)
	if !ok {
		return 0, errors.New("not enough memory for a message in the handover")
	}
	copy(tail, saved.tail)
	if meta.Stored {
		m.setOrigin(r, saved.origin)
	}
	return r, nil
}

// unheard hears of a message that no connection has had yet. Until it does nobody
// misses those that were given up meanwhile.
func (in *Incoming) unheard(record []byte) error {
	var saved Record
	if err := saved.Decode(record); err != nil {
		return err
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	if r, ok := in.refs[saved.Name]; ok {
		atomic.StoreUint32(&in.m.Meta(r).ID, saved.id)
		in.ids = append(in.ids, saved.Name)
	}
	return nil
}

// Ref waits for a message by its name and returns a reference that is the caller's.
func (in *Incoming) Ref(name uint64) (Ref, error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for {
		if r, ok := in.refs[name]; ok {
			in.m.Retain(r, 1)
			return r, nil
		}
		if in.err != nil {
			return 0, errors.New("a message is missing from the handover")
		}
		in.more.Wait()
	}
}

// End waits until all have come.
func (in *Incoming) End() error {
	in.mu.Lock()
	defer in.mu.Unlock()
	for in.err == nil {
		in.more.Wait()
	}
	if in.err == io.EOF {
		return nil
	}
	return in.err
}

// ReleaseIDs is the part of Close that must precede the first publish: a message that no connection has had frees
// its id with its last reference. Call it after End and the last Ref.
func (in *Incoming) ReleaseIDs() {
	for _, name := range in.ids {
		if r, ok := in.refs[name]; ok {
			delete(in.refs, name)
			in.m.Release(r)
		}
	}
	in.ids = nil
}

// Close gives up what nobody has asked for. It paces itself, so its time grows with the number of messages.
func (in *Incoming) Close() {
	pace := handover.AfterSwitch(1)
	for _, r := range in.refs {
		pace.Spend(handover.WorkReference)
		in.m.Release(r)
	}
	in.refs = nil
}
