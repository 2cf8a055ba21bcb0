package router

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/gateway/grouplog"
	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Standby keeps second copies of the node's replay buffers and group logs on other nodes. Only Erase may wait, and
// no method may call the router.
type Standby interface {
	// Renumbered reports a log that is new, or whose position has changed by anything but a message of the fleet.
	Renumbered(group bool, name string)
	// Ended reports the last position of a log.
	Ended(group bool, name string, position uint64)
	// Erase drops the copy that this node holds of a user's log.
	Erase(user string)
}

// SetStandby is called with nil while the node has no peers. It then sees all messages, and keeps the last positions
// of its logs itself.
func (r *Router) SetStandby(s Standby) {
	var next *Standby
	if s != nil {
		next = &s
	}
	if was := r.standby.Swap(next); (was == nil) == (next == nil) {
		return
	}
	r.buffers.SetInFleet(s != nil)
	r.eachShard(func(s *shard) { s.former = former[replay.Last]{} })
	r.Groups.former.clear()
}

// Recent returns the newest position of a log, as its clients see it. It calls f with the messages that lead there, the
// newest first, until f returns false. Only a user's messages have a mark. f must not call the router.
func (r *Router) Recent(group bool, name string, f func(msg slab.Ref, step, mark uint64) bool) (position uint64, ok bool) {
	if group {
		head, ok := r.Logs.Recent(name, func(msg slab.Ref, step uint64) bool { return f(msg, step, 0) })
		return uint64(head), ok
	}
	r.withBuffer(name, func(b replay.Buffer) {
		b.Recent(func(msg slab.Ref, mark uint64) bool { return f(msg, cursor.Step(mark), mark) })
		position, ok = uint64(b.Head().Number()), true
	})
	return position, ok
}

// HasBuffer reports whether a user has a replay buffer.
func (r *Router) HasBuffer(user string) (ok bool) {
	r.withBuffer(user, func(replay.Buffer) { ok = true })
	return ok
}

// EachLog calls f with the users and groups that have a log. f must not call the router, nor keep the name.
func (r *Router) EachLog(f func(group bool, name []byte)) {
	r.eachUser(func(s *shard, u uint32, name []byte) {
		if s.users[u].buffer != 0 {
			f(false, name)
		}
	})
	for _, group := range r.Logs.Names() {
		f(true, []byte(group))
	}
}

// Skipped notes that this node has dropped a message of the fleet to a user, or else to a group.
func (r *Router) Skipped(user, group []byte) {
	if len(user) > 0 {
		r.withBuffer(string(user), replay.Buffer.Renumbered)
	} else if r.Logs.Of(group).Exists() {
		r.Logs.Renumbered(string(group))
	}
}

// SnapshotOfHeld is described at replay.Pool.
func (r *Router) SnapshotOfHeld(q *replay.Request, heads []uint64, messages []replay.HeldMessage, broadcasts bool) *replay.Snapshot {
	return r.buffers.SnapshotOfHeld(q, heads, messages, broadcasts)
}

// Knobs returns Config.Knobs.
func (r *Router) Knobs() *Knobs { return &r.knobs }

// ReplayBytes returns the limit that replay.bytes_max sets.
func (r *Router) ReplayBytes() int64 { return r.replayBytes.Get() }

func (s *shard) renumbered(u uint32) {
	if standby := s.r.standby.Load(); standby != nil {
		(*standby).Renumbered(false, string(s.appendName(nil, &s.users[u])))
	}
}

func (r *Router) keepsPositions() bool {
	return r.knobs.ReplayTTL.Get() > 0 && r.knobs.PositionTTL.Get() > 0
}

// keepPosition is called before a buffer is deleted.
func (s *shard) keepPosition(name []byte, b replay.Buffer) {
	if standby := s.r.standby.Load(); standby != nil {
		(*standby).Ended(false, string(name), uint64(b.Head().Number()))
	} else if last, ok := b.Last(); ok && s.r.keepsPositions() {
		s.former.Put(name, last, s.r.clock())
	}
}

// restorePosition is called for a new buffer.
func (s *shard) restorePosition(u uint32) {
	if s.former.Len() == 0 {
		return
	}
	if last, ok := s.former.Take(s.appendName(nil, &s.users[u])); ok {
		s.buffers.Buffer(s.users[u].buffer).Continue(last)
	}
}

func (r *Router) forgetPosition(user string) {
	s, _ := r.lookup([]byte(user))
	s.mu.Lock()
	s.former.Take([]byte(user))
	s.mu.Unlock()
	if standby := r.standby.Load(); standby != nil {
		(*standby).Erase(user)
	}
}

// watchLogs connects the group logs to the standby, or to the former positions.
func (r *Router) watchLogs() {
	r.Logs.Renumbered = func(group string) {
		if standby := r.standby.Load(); standby != nil {
			(*standby).Renumbered(true, group)
		}
	}
	r.Logs.Ended = func(group string, last grouplog.Position) {
		if standby := r.standby.Load(); standby != nil {
			(*standby).Ended(true, group, uint64(last))
		} else if r.keepsPositions() {
			r.Groups.former.put([]byte(group), last, r.clock())
		}
	}
	r.Logs.Former = func(group string) (grouplog.Position, bool) {
		last, ok := r.Groups.former.take([]byte(group))
		return last, ok && r.standby.Load() == nil
	}
}

// expirePositions gives users and groups half of the memory each.
func (r *Router) expirePositions(now uint32) {
	ttl, most := uint32(r.knobs.PositionTTL.Get()/time.Millisecond), int(r.knobs.PositionBytes.Get()/2/formerBytes)
	r.eachShard(func(s *shard) { s.former.Expire(now, ttl, most/shards) })
	r.Groups.former.expire(now, ttl, most)
}
