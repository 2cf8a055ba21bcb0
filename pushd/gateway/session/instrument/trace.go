package instrument

import (
	"fmt"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/meter/trace"
)

// Tracing tells the tracer what happens to the connections of a loop.
type Tracing struct {
	conns  *conn.Records
	node   *conn.Core
	tracer *trace.Tracer
	queues *queue.Set
}

// Active reports whether any user is watched.
func (tr *Tracing) Active() bool { return tr.tracer.Active() }

// Event emits an event for each user of a connection that is watched.
func (tr *Tracing) Event(slot uint32, c *conn.Conn, e pushdapi.TraceEvent) {
	h := tr.conns.Handle(slot)
	e.Conn, e.At, e.Queue = h.String(), time.Now(), int64(c.Queue.Count)
	for _, u := range tr.node.Router.UsersAndAliases(h, c.Users) {
		e.User = u
		tr.tracer.Emit(e)
	}
}

// Opened starts to trace a connection if one of its users is watched.
func (tr *Tracing) Opened(slot uint32, c *conn.Conn, users []string) {
	if slices.ContainsFunc(users, tr.tracer.Watched) {
		c.Set(conn.FlagTraced)
		h := tr.conns.Handle(slot)
		for _, u := range users {
			tr.tracer.Emit(pushdapi.TraceEvent{At: time.Now(), Conn: h.String(), User: u, Event: "open",
				Note: c.Proto().String() + " from " + tr.conns.PeerOf(c).String()})
		}
	}
}

// Dropped reports dropped messages.
func (tr *Tracing) Dropped(slot uint32, c *conn.Conn, n uint32) {
	e := pushdapi.TraceEvent{Event: "drop", Note: c.Queue.Why().String()}
	if n > 1 {
		e.Note = fmt.Sprintf("%s, %d messages", e.Note, n)
	}
	tr.Event(slot, c, e)
}

// Written reports a message that is now in the socket.
func (tr *Tracing) Written(slot uint32, c *conn.Conn, n *queue.Node) {
	tr.Event(slot, c, pushdapi.TraceEvent{Event: "write", Seq: n.Seq, Bytes: int(n.Len),
		Note: "after " + time.Duration(tr.node.Clock.Now()-tr.queues.PublishedAt(n)).Round(time.Microsecond).String()})
}
