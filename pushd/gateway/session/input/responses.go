package input

import (
	"bytes"
	"encoding/json"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/mailbox"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
)

// Limits of the responses that wait for the store, or for an earlier response.
const (
	responsesPerConn = 128
	responsesPerLoop = 1 << 14
	// defaultHoldMax is below the usual ping timeouts of clients, so that a failed store does not make them reconnect.
	defaultHoldMax = 2 * time.Second
)

// responses keeps the responses to each connection's commands in order, while an ack waits for the store.
type responses struct {
	conns   *conn.Records
	inbox   conn.Inbox
	loop    *reactor.Loop
	out     *output.Writer
	acks    *mailbox.Acks
	waiting map[push.Handle][]*response
	count   int           // of all connections
	holdMax time.Duration // how long an ack may delay the response to another command
}

func newResponses(r *conn.Records, inbox conn.Inbox, out *output.Writer, acks *mailbox.Acks) *responses {
	return &responses{conns: r, inbox: inbox, loop: r.Loop, out: out, acks: acks, waiting: map[push.Handle][]*response{}, holdMax: defaultHoldMax}
}

// response is an entry in a connection's queue of responses. The queue exists only while its first entry is an ack
// that waits for the store.
type response struct {
	frame  []byte          // nil while the ack waits
	ref    json.RawMessage // of the ack
	writes int             // that the store has not confirmed yet
	timer  *time.Timer     // limits the wait of a response that is ready; nil once it is sent
}

// send sends the response to a command, after the responses to all earlier commands.
func (q *responses) send(slot uint32, c *conn.Conn, e protocol.Event) {
	h := q.conns.Handle(slot)
	if len(q.waiting[h]) == 0 {
		q.out.Event(slot, c, e)
		return
	}
	r := &response{frame: c.Protocol().Encode(nil, e)}
	if !q.enqueue(h, r) {
		return
	}
	r.timer = time.AfterFunc(q.holdMax, func() {
		q.loop.Call(func() {
			if r.timer != nil {
				q.flush(h, true)
			}
		})
	})
}

// enqueue adds a response. Above a limit, it refuses the connection's waiting acks and returns false.
func (q *responses) enqueue(h push.Handle, r *response) bool {
	q.waiting[h] = append(q.waiting[h], r)
	q.count++
	if len(q.waiting[h]) > responsesPerConn || q.count > responsesPerLoop {
		q.flush(h, true)
		return false
	}
	return true
}

// confirm responds to an ack command once the store has all acknowledgements of the connection. That includes the
// earlier ones, because the command may repeat an ack that has failed.
func (q *responses) confirm(slot uint32, c *conn.Conn, ref json.RawMessage) {
	h := q.conns.Handle(slot)
	acks, known := q.acks.Acknowledged(slot)
	if !known {
		q.send(slot, c, unconfirmed(ref))
		return
	}
	if len(acks) == 0 {
		q.send(slot, c, protocol.OK{Ref: ref})
		return
	}
	waiting := &response{ref: bytes.Clone(ref), writes: len(acks)}
	if !q.enqueue(h, waiting) {
		return
	}
	for name, seq := range acks {
		q.inbox.ConfirmAck(name, seq, func(err error) {
			q.loop.Call(func() { q.confirmed(h, waiting, err) })
		})
	}
}

func unconfirmed(ref json.RawMessage) protocol.Refused {
	return protocol.Refused{Ref: ref, Code: "busy", Message: "the store did not confirm the ack: send it again"}
}

// confirmed takes the result of one write, and responds after the last write or the first error.
func (q *responses) confirmed(h push.Handle, r *response, err error) {
	r.writes--
	switch c := q.conns.At(h); {
	case c == nil || r.frame != nil:
	case err != nil:
		r.frame = c.Protocol().Encode(nil, unconfirmed(r.ref))
	case r.writes == 0:
		r.frame = c.Protocol().Encode(nil, protocol.OK{Ref: r.ref})
	}
	q.flush(h, false)
}

// flush sends a connection's responses up to the first waiting ack. With refuse, it refuses the waiting acks
// and sends all responses.
func (q *responses) flush(h push.Handle, refuse bool) {
	q.conns.UpdateClock()
	c := q.conns.At(h)
	queue := q.waiting[h]
	for i, r := range queue {
		switch {
		case c == nil || c.State() != conn.StateOpen:
		case r.frame != nil:
			q.out.Control(h.Slot(), c, r.frame)
		case refuse:
			q.out.Event(h.Slot(), c, unconfirmed(r.ref))
		default:
			q.waiting[h] = queue[i:]
			return
		}
		if r.timer != nil {
			r.timer.Stop()
			r.timer = nil
		}
		q.count--
	}
	delete(q.waiting, h)
}

// refuseAll refuses the waiting acks of all connections.
func (q *responses) refuseAll() {
	for h := range q.waiting {
		q.flush(h, true)
	}
}
