package session

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/observe/history"
	"github.com/pushfleet/pushfleet/pushd/observe/stats"
)

// recording is a loop's part of the message history.
type recording struct {
	history.Writer
	closing       string // the user of the connection that is being released
	user, escaped []byte // scratch
}

// FlushHistory makes the loop's latest entries visible to queries. Call it on the loop.
func (t *Table) FlushHistory() { t.history.Flush() }

// recordMessage records what happened to a message on a connection, if the message is to one user.
func (r *records) recordMessage(kind history.Kind, h push.Handle, msg slab.Ref, now int64) {
	if !r.history.On() {
		return
	}
	e := history.Entry{At: now, Kind: kind, Ref: uint64(h)}
	if e.ReadTail(r.Messages.Tail(msg)) && len(e.User) > 0 {
		e.Seq = r.Messages.Origin(msg).Seq
		r.history.Add(&e)
	}
}

// timeOf is the loop's time, which may lag, or the time at which a message was published.
func (r *records) timeOf(msg slab.Ref) int64 { return max(r.Loop.Now(), r.Messages.Meta(msg).At+1) }

// recordDrop records a message that a connection does not get.
func (r *records) recordDrop(h push.Handle, msg slab.Ref, why push.DropReason) {
	rec := &r.history
	e := history.Entry{Kind: history.Dropped, Reason: uint8(why)}
	if !rec.On() || !e.ReadTail(r.Messages.Tail(msg)) {
		return
	}
	e.At, e.Seq = r.timeOf(msg), r.Messages.Origin(msg).Seq
	if len(e.User) == 0 {
		shared := history.Message{uint64(r.Messages.Meta(msg).At), uint64(msg)}
		if e.Seq != 0 { // each connection may have its own copy
			shared = history.Message{e.Seq}
		}
		if rec.Sum(shared, &e) {
			return
		}
		if rec.user = append(rec.user[:0], rec.closing...); len(rec.user) == 0 {
			rec.user = r.Router.AppendFirst(rec.user, h, r.conns[h.Slot()].users)
		}
		rec.escaped = e.SetUser(rec.user, rec.escaped)
	}
	e.Ref = uint64(h)
	rec.Add(&e)
}

// recordWalk records how many connections of the loop a message to many was queued for.
func (r *records) recordWalk(w *walk) {
	e := history.Entry{Kind: history.Queued, Count: w.queued, Seq: w.stored}
	if w.msg != 0 && w.queued > 0 && r.history.On() && e.ReadTail(r.Messages.Tail(w.msg)) {
		e.At = r.timeOf(w.msg)
		r.history.Add(&e)
	}
}

// recordClose records the end of a connection, and counts it for pushctl top. The regular end of a long poll is neither.
func (r *records) recordClose(c *stats.ClosedConn) {
	if c.Reason == push.ClosePollDone {
		return
	}
	app := ""
	if a := r.Apps.Of(c.User); a != nil {
		app = a.Name
	}
	r.Traffic.Closed(c.User, app, c.Peer.Addr())
	if rec := &r.history; c.User != "" && rec.On() {
		rec.user = append(rec.user[:0], c.User...)
		rec.Add(&history.Entry{At: r.Clock.Now(), Kind: history.Closed, Reason: uint8(c.Reason), Ref: uint64(c.Handle), User: rec.user, Count: uint32(c.Age / time.Second)})
	}
}

// ackUser passes on that the user of a mailbox has all stored messages up to a position.
func (m *mail) ackUser(slot uint32, c *Conn, b *mailbox, seq uint64) {
	user := m.nameOf(slot, c, b.user)
	m.Shared.Inbox.Ack(user, seq)
	if rec := &m.history; seq > 0 && rec.On() {
		rec.user = append(rec.user[:0], user...)
		rec.Add(&history.Entry{At: m.Clock.Now(), Kind: history.Acked, Ref: uint64(m.handle(slot)), Seq: seq, User: rec.user})
	}
}
