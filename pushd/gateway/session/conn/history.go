package conn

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
	Closing       string // the user of the connection that is being released
	User, escaped []byte // scratch
}

// RecordMessage records what happened to a message on a connection, if the message is to one user.
func (r *Records) RecordMessage(kind history.Kind, h push.Handle, msg slab.Ref, now int64) {
	if !r.Recording.On() {
		return
	}
	e := history.Entry{At: now, Kind: kind, Ref: uint64(h)}
	if e.ReadTail(r.Messages.Tail(msg)) && len(e.User) > 0 {
		e.Seq = r.Messages.Origin(msg).Seq
		r.Recording.Add(&e)
	}
}

// TimeOf is the loop's time, which may lag, or the time at which a message was published.
func (r *Records) TimeOf(msg slab.Ref) int64 { return max(r.Loop.Now(), r.Messages.Meta(msg).At+1) }

// RecordDrop records a message that a connection does not get.
func (r *Records) RecordDrop(h push.Handle, msg slab.Ref, why push.DropReason) {
	rec := &r.Recording
	e := history.Entry{Kind: history.Dropped, Reason: uint8(why)}
	if !rec.On() || !e.ReadTail(r.Messages.Tail(msg)) {
		return
	}
	e.At, e.Seq = r.TimeOf(msg), r.Messages.Origin(msg).Seq
	if len(e.User) == 0 {
		shared := history.Message{uint64(r.Messages.Meta(msg).At), uint64(msg)}
		if e.Seq != 0 { // each connection may have its own copy
			shared = history.Message{e.Seq}
		}
		if rec.Sum(shared, &e) {
			return
		}
		if rec.User = append(rec.User[:0], rec.Closing...); len(rec.User) == 0 {
			rec.User = r.Router.AppendFirst(rec.User, h, r.Conns[h.Slot()].Users)
		}
		rec.escaped = e.SetUser(rec.User, rec.escaped)
	}
	e.Ref = uint64(h)
	rec.Add(&e)
}

// RecordClose records the end of a connection, and counts it for pushctl top. The regular end of a long poll is neither.
func (r *Records) RecordClose(c *stats.ClosedConn) {
	if c.Reason == push.ClosePollDone {
		return
	}
	app := ""
	if a := r.Apps.Of(c.User); a != nil {
		app = a.Name
	}
	r.Traffic.Closed(c.User, app, c.Peer.Addr())
	if rec := &r.Recording; c.User != "" && rec.On() {
		rec.User = append(rec.User[:0], c.User...)
		rec.Add(&history.Entry{At: r.Clock.Now(), Kind: history.Closed, Reason: uint8(c.Reason), Ref: uint64(c.Handle), User: rec.User, Count: uint32(c.Age / time.Second)})
	}
}
