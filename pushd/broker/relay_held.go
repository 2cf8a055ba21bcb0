package broker

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// A standby keeps the messages of other nodes' clients as they came from the owner, because few are ever replayed.
// The messages that it copies from a gateway's log are encoded already, and have these fields besides fieldMark
// and fieldAccepted.
const (
	fieldCopiedTail = iota + 1
	fieldCopiedName
	fieldCopiedClass
	fieldCopiedTTL // ms
)

// Describe returns a message of a user's or group's log in a form for Identify and Restore, and its age.
func (r *Relay) Describe(msg slab.Ref, name string, mark uint64) (body []byte, age time.Duration) {
	meta := r.p.Messages.Meta(msg)
	var e handover.Enc
	e.Bytes(fieldCopiedTail, r.p.Messages.Tail(msg))
	e.Text(fieldCopiedName, name)
	e.Uint(fieldCopiedClass, uint64(meta.Class))
	if meta.Deadline != 0 {
		e.Uint(fieldCopiedTTL, uint64(max(1, int32(meta.Deadline-reactor.MS(meta.At)))))
	}
	e.Uint(fieldMark, mark)
	e.Uint(fieldAccepted, uint64(meta.Published))
	return e, time.Duration(r.p.Clock() - meta.At)
}

// Identify returns the mark of a message from an owner, and the hash of its publisher's ID or 0.
func (r *Relay) Identify(body []byte) (mark, id uint64) {
	for f := handover.Read(body); f.Next(); {
		switch {
		case f.Num == fieldMark:
			mark = f.Uint
		case f.Num == fieldID && len(f.Raw) > 0:
			id = r.p.secret.Sum(f.Raw)
		}
	}
	return mark, id
}

// Restore encodes a message that came from an owner some time ago. It returns 0 if there is no memory, or if the
// message is for another name with the same hash.
func (r *Relay) Restore(body []byte, age time.Duration, user, group string) slab.Ref {
	if f := handover.Read(body); f.Next() && f.Num == fieldCopiedTail {
		return r.restoreCopied(body, age, user+group)
	}
	b := r.beginBatch(nil)
	defer r.endBatch(b)
	s := &b.message
	if _, valid := b.decode(body, routing.Source{}); !valid || string(s.User.Val) != user || string(s.Group.Val) != group {
		return 0
	}
	var to *message.Text
	if user != "" {
		to = &s.User
	}
	msg, tail, ok := r.p.Messages.New(s.TailLen(to), r.heldMeta(age, b.published, s.Class, s.TTL))
	if ok {
		s.AppendTail(tail[:0], to)
	}
	return msg
}

func (r *Relay) restoreCopied(body []byte, age time.Duration, name string) slab.Ref {
	var tail, to []byte
	var class push.Class
	var ttl time.Duration
	var published int64
	for f := handover.Read(body); f.Next(); {
		switch f.Num {
		case fieldCopiedTail:
			tail = f.Raw
		case fieldCopiedName:
			to = f.Raw
		case fieldCopiedClass:
			class = push.Class(min(f.Uint, uint64(push.ClassCount)-1))
		case fieldAccepted:
			published = int64(f.Uint)
		case fieldCopiedTTL:
			ttl = time.Duration(uint32(f.Uint)) * time.Millisecond
		}
	}
	if string(to) != name {
		return 0
	}
	msg, room, _ := r.p.Messages.New(len(tail), r.heldMeta(age, published, class, ttl))
	copy(room, tail)
	return msg
}

func (r *Relay) heldMeta(age time.Duration, published int64, class push.Class, ttl time.Duration) slab.Meta {
	meta := slab.Meta{At: r.p.Clock() - int64(age), Published: published, Class: class}
	if ttl > 0 {
		meta.Deadline = max(1, reactor.MS(meta.At+int64(ttl)))
	}
	return meta
}
