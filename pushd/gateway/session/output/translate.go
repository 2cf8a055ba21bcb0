package output

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// twinsMax limits the translations that a loop keeps while fan-outs are under way.
const twinsMax = 1024

// twins are the translations of the messages that a loop is delivering to connections of the dialect. A message is
// translated when the first of them needs it, and all their queues then share the twin. The cache holds a
// reference to both.
type twins struct {
	of      map[slab.Ref]twin
	last    slab.Ref // spares a fan-out the map
	ofLast  twin
	scratch []byte
}

type twin struct {
	msg      slab.Ref // 0 if the dialect cannot express the message
	app      uint8    // that owns the receiver
	everyone bool
}

// translate exchanges a reference to a message for one to its twin. It returns 0 and the outcome if the connection
// gets nothing. Anybody can open a dialect's connection, so it gets only the messages of its own application, and
// broadcasts to everybody only after a login.
func (o *Writer) translate(slot uint32, c *conn.Conn, msg slab.Ref) (slab.Ref, push.DropReason) {
	t, ok := o.twinOf(msg)
	if !ok {
		o.conns.Totals.Offered++
		o.queues.Skip(&c.Queue, slot, msg, push.DropMemory)
		o.conns.MarkDirty(slot)
		return 0, push.DropMemory
	}
	defer o.queues.Bin().Release(msg)
	if t.msg == 0 || t.everyone && c.Users == 0 || !t.everyone && (t.app == 0 || t.app != c.Queue.App) {
		return 0, LeftOut
	}
	o.node.Messages.Heard(msg)
	o.node.Messages.Retain(t.msg, 1)
	return t.msg, push.DropNone
}

// twinOf returns false if there is no memory for the translation.
func (o *Writer) twinOf(msg slab.Ref) (t twin, ok bool) {
	cache := &o.twins
	if msg == cache.last {
		return cache.ofLast, true
	}
	t, ok = cache.of[msg]
	if !ok {
		var to string
		cache.scratch, to = o.dialect.Translate(cache.scratch[:0], o.node.Messages.Tail(msg))
		if a := o.node.Apps.Of(to); a != nil {
			t.app = a.ID
		}
		t.everyone = to == ""
		if len(cache.scratch) > 0 {
			m := o.node.Messages.Meta(msg)
			var tail []byte
			t.msg, tail, ok = o.node.Messages.New(len(cache.scratch), slab.Meta{At: m.At, Deadline: m.Deadline, Key: m.Key, Class: m.Class, Transit: m.Transit})
			if !ok {
				return t, false
			}
			copy(tail, cache.scratch)
		}
		if cache.of == nil {
			cache.of = map[slab.Ref]twin{}
		}
		o.node.Messages.Retain(msg, 1)
		cache.of[msg] = t
	}
	cache.last, cache.ofLast = msg, t
	return t, true
}

// TrimTranslations releases the twins at the end of a turn, unless a fan-out may need them again.
func (o *Writer) TrimTranslations(delivering bool) {
	cache := &o.twins
	if len(cache.of) == 0 || delivering && len(cache.of) < twinsMax {
		return
	}
	for msg, t := range cache.of {
		o.queues.Bin().Release(msg)
		if t.msg != 0 {
			o.queues.Bin().Release(t.msg)
		}
	}
	clear(cache.of)
	cache.last = 0
}
