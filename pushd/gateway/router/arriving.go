package router

import (
	"errors"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Fields of a ring, for a successor and for another node.
const (
	fieldUser = iota + 1
	fieldPos
	fieldBase
	fieldUsed
	fieldSince
	fieldMessages // by their names; 0 none
	fieldMarks
	fieldEpoch
	fieldClock // of who writes; messages have it too
	fieldSent  // and 1
	fieldOnline
	fieldAlias
	fieldNodes // for a successor instead of fieldMessages, if some are 0
	fieldExtra
	fieldDeaf
	fieldTurn
)

// Write writes down what a user has not had, as for an upgrade: messages, then the ring
// that names them. put is called with one record after the other.
func (r *Router) Write(q *Recall, put func(handover.Kind, handover.Enc)) {
	for _, g := range q.Groups {
		switch place := r.Place([]byte(g)) % places; {
		case r.KnowsGroup([]byte(g)):
		case r.Keeps():
			r.lapse(place)
		default: // other nodes stopped telling when its last member left
			r.sent[place].Store(max(1, r.clock()))
		}
	}
	var m *Moved
	if r.withRing(q.User, func(s *shard, ring uint32) { m = s.recall(ring, q) }); m == nil {
		return
	}
	defer r.Forget(m)
	now, name := r.clock(), uint64(0)
	names, marks := make([]uint64, len(m.nodes)), make([]uint64, len(m.nodes))
	for i, n := range m.nodes {
		if marks[i] = n.mark; n.msg == 0 {
			continue
		}
		name++
		names[i] = name
		var e handover.Enc
		r.msgs.Describe(&e, name, n.msg)
		e.Uint(fieldClock, uint64(now))
		put(handover.KindMessage, e)
	}
	var e handover.Enc
	e.Text(fieldUser, q.User)
	e.Uint(fieldPos, uint64(m.pos))
	e.Uint(fieldSince, uint64(m.since))
	e.List(fieldMessages, names...)
	e.List(fieldMarks, marks...)
	e.Text(fieldEpoch, q.Epoch)
	e.Uint(fieldClock, uint64(now))
	e.Uint(fieldSent, uint64(m.sent)+1)
	if !m.away {
		e.Uint(fieldOnline, 1)
	}
	appendAliases(&e, m.aliases)
	put(handover.KindRing, e)
}

func appendAliases(e *handover.Enc, all []alias) {
	for _, a := range all {
		var one handover.Enc
		one.Text(1, a.epoch)
		one.List(2, uint64(a.first), uint64(a.pos), uint64(a.shift), uint64(a.since), uint64(a.sent))
		e.Bytes(fieldAlias, one)
	}
}

func readAlias(record []byte) alias {
	var epoch string
	var v [5]uint64
	for f := handover.Read(record); f.Next(); {
		switch f.Num {
		case 1:
			epoch = f.Text()
		case 2:
			copy(v[:], f.List(nil))
		}
	}
	return alias{epoch, uint32(v[0]), uint32(v[1]), uint32(v[2]), uint32(v[3]), uint32(v[4])}
}

// Arriving takes in what another node writes down. It belongs to one goroutine.
type Arriving struct {
	r    *Router
	refs map[uint64]slab.Ref // by name
	last uint64
}

// Arriving makes one.
func (r *Router) Arriving() *Arriving { return &Arriving{r: r, refs: map[uint64]slab.Ref{}} }

// Close forgets messages whose ring has not come.
func (a *Arriving) Close() {
	for _, ref := range a.refs {
		a.r.msgs.Release(ref)
	}
	clear(a.refs)
}

var errRing = errors.New("a replay buffer in the handover is invalid: it has too many message IDs, or the numbers of IDs and messages differ")

// Take reads a record of Write. With the last one it returns the ring, which is to be
// given to Back, Adopt or Forget. A message for which there was no memory is a hole in it.
func (a *Arriving) Take(k handover.Kind, record []byte) (*Moved, error) {
	ahead := a.r.clock() // of the other node's clock
	for f := handover.Read(record); f.Next(); {
		if f.Num == fieldClock {
			ahead -= uint32(f.Uint)
		}
	}
	here := func(at uint32) uint32 { // 0 is never
		if at == 0 {
			return 0
		}
		return max(1, at+ahead)
	}
	if k == handover.KindMessage {
		name, ref, err := a.r.msgs.Read(record)
		if err != nil {
			return nil, err
		}
		meta := a.r.msgs.Meta(ref)
		meta.At, meta.Deadline = meta.At+int64(int32(ahead))*1e6, here(meta.Deadline)
		meta.Key, meta.ID = 0, 0 // they mean something to their node only
		if name <= a.last {
			a.Close()
		}
		a.refs[name], a.last = ref, name
		return nil, nil
	}
	defer a.Close()
	m := &Moved{absence: absence{elsewhere: true, away: true, since: ahead}}
	var names, marks []uint64
	f := handover.Read(record)
	for f.Next() {
		switch f.Num {
		case fieldUser:
			m.User = f.Text()
		case fieldPos:
			m.pos = uint32(f.Uint)
		case fieldSince:
			m.since += uint32(f.Uint)
		case fieldMessages:
			names = f.List(names)
		case fieldMarks:
			marks = f.List(marks)
		case fieldSent:
			m.sent = later(m.sent, here(uint32(f.Uint-1)))
		case fieldOnline:
			m.away = false
		case fieldAlias:
			one := readAlias(f.Raw)
			one.since, one.sent = one.since+ahead, here(one.sent)
			m.aliases = append(m.aliases, one)
		default:
			f.Skip()
		}
	}
	if f.Err != nil || len(names) != len(marks) || len(names) > detourMax/2 {
		return nil, errors.Join(f.Err, errRing)
	}
	for i, name := range names {
		m.nodes = append(m.nodes, node{msg: a.refs[name], mark: marks[i]})
		delete(a.refs, name)
	}
	return m, nil
}
