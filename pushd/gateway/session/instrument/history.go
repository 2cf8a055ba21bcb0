package instrument

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/meter/history"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
	"github.com/pushfleet/pushfleet/pushd/meter/traffic"
)

// History writes a loop's part of the message history.
type History struct {
	conns   *conn.Records
	node    *conn.Core
	traffic *traffic.Meter
	loop    *reactor.Loop
	writer  history.Writer
	closing string // the user of the connection that is being released

	user, escaped []byte // scratch
}

// Flush makes the latest entries visible to queries.
func (r *History) Flush() { r.writer.Flush() }

// Written records that a message is in a connection's socket.
func (r *History) Written(h push.Handle, msg slab.Ref, now int64) {
	r.userMessage(history.Written, h, msg, now)
}

// Buffered records that a message waits in the replay buffer, because its connection has closed.
func (r *History) Buffered(h push.Handle, msg slab.Ref) {
	r.userMessage(history.Kept, h, msg, r.timeOf(msg))
}

// userMessage records what happened to a message on a connection, if the message is to one user.
func (r *History) userMessage(kind history.Kind, h push.Handle, msg slab.Ref, now int64) {
	if !r.writer.On() {
		return
	}
	e := history.Entry{At: now, Kind: kind, Ref: uint64(h)}
	if e.ReadTail(r.node.Messages.Tail(msg)) && len(e.User) > 0 {
		e.Seq = r.node.Messages.Origin(msg).Seq
		r.writer.Add(&e)
	}
}

// timeOf is the loop's time, which may lag, or the time at which a message was published.
func (r *History) timeOf(msg slab.Ref) int64 {
	return max(r.loop.Now(), r.node.Messages.Meta(msg).At+1)
}

// Dropped records a message that a connection does not get.
func (r *History) Dropped(h push.Handle, msg slab.Ref, why push.DropReason) {
	e := history.Entry{Kind: history.Dropped, Reason: uint8(why)}
	if !r.writer.On() || !e.ReadTail(r.node.Messages.Tail(msg)) {
		return
	}
	e.At = r.timeOf(msg)
	e.Seq = r.node.Messages.Origin(msg).Seq
	if len(e.User) == 0 {
		shared := history.Message{uint64(r.node.Messages.Meta(msg).At), uint64(msg)}
		if e.Seq != 0 { // each connection may have its own copy
			shared = history.Message{e.Seq}
		}
		if r.writer.Sum(shared, &e) {
			return
		}
		r.user = append(r.user[:0], r.closing...)
		if len(r.user) == 0 {
			r.user = r.node.Router.AppendFirst(r.user, h, r.conns.Conn(h.Slot()).Users)
		}
		r.escaped = e.SetUser(r.user, r.escaped)
	}
	e.Ref = uint64(h)
	r.writer.Add(&e)
}

// Closed records the end of a connection, and counts it for pushctl top. The regular end of a long poll is neither.
func (r *History) Closed(c *stats.ClosedConn) {
	r.closing = ""
	if c.Reason == push.ClosePollDone {
		return
	}
	app := ""
	if a := r.node.Apps.Of(c.User); a != nil {
		app = a.Name
	}
	r.traffic.Closed(c.User, app, c.Peer.Addr())
	if c.User != "" && r.writer.On() {
		r.user = append(r.user[:0], c.User...)
		r.writer.Add(&history.Entry{At: r.node.Clock.Now(), Kind: history.Closed, Reason: uint8(c.Reason), Ref: uint64(c.Handle), User: r.user, Count: uint32(c.Age / time.Second)})
	}
}

// FannedOut records for how many connections a group message or broadcast was queued. seq is 0 unless it is stored.
func (r *History) FannedOut(msg slab.Ref, seq uint64, queued uint32) {
	e := history.Entry{Kind: history.Queued, Count: queued, Seq: seq}
	if msg != 0 && queued > 0 && r.writer.On() && e.ReadTail(r.node.Messages.Tail(msg)) {
		e.At = r.timeOf(msg)
		r.writer.Add(&e)
	}
}

// Acked records an acknowledgement.
func (r *History) Acked(h push.Handle, user string, seq uint64) {
	if seq > 0 && r.writer.On() {
		r.user = append(r.user[:0], user...)
		r.writer.Add(&history.Entry{At: r.node.Clock.Now(), Kind: history.Acked, Ref: uint64(h), Seq: seq, User: r.user})
	}
}

// Closing attributes the drops until the next call of Closed to a user who has already been logged out.
func (r *History) Closing(user string) { r.closing = user }
