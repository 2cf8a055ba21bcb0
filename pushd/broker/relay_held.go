package broker

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// A standby keeps the messages of other nodes' clients as they came from the owner, because few are ever replayed.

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
	meta := slab.Meta{At: b.at - int64(age), Class: s.Class}
	if s.TTL > 0 {
		meta.Deadline = max(1, reactor.MS(meta.At+int64(s.TTL)))
	}
	msg, tail, ok := r.p.Messages.New(s.TailLen(to), meta)
	if ok {
		s.AppendTail(tail[:0], to)
	}
	return msg
}
