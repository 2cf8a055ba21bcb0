package delivery

import (
	"slices"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/gateway/grouplog"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/mailbox"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// GroupReplays starts the resumable subscriptions to groups. A subscription has state here only until
// it has caught up. After that it is an ordinary member, because the messages carry their positions.
type GroupReplays struct {
	*conn.Records
	out      *output.Writer
	mail     *mailbox.Set
	delivery *Delivery
	Starting map[push.Handle][]*groupReplay
}

// groupReplay is a subscription that has no position yet, or is behind its group's log.
type groupReplay struct {
	name     string
	group    uint32        // index
	log      *grouplog.Log // nil if the subscription was refused
	refusal  string        // the reason of its gap then
	resumes  bool          // the client has sent a position, so live messages wait in the log
	want     grouplog.Position
	searches bool // the other gateways are being asked
	placed   bool // place is the client's; until then it is where the connection joined
	place    grouplog.Place
}

// Subscribe starts a subscription to a group. The connection has tried to join the group; refusal says
// why it is no member.
func (g *GroupReplays) Subscribe(slot uint32, c *conn.Conn, s wire.Subscription, refusal string) {
	h := g.Handle(slot)
	r := &groupReplay{name: s.Group, refusal: refusal}
	if r.group, _ = g.Router.GroupLookup([]byte(s.Group)); g.delivery.groups.Origin(r.group, c.Groups) != 0 {
		r.log, r.refusal = g.Router.Logs.Open(s.Group), "replay"
	}
	r.want, _ = grouplog.ParsePosition(s.Position) // a damaged one is not found
	r.resumes = s.Position != ""
	if r.log == nil && !r.resumes || slices.ContainsFunc(g.Starting[h], func(o *groupReplay) bool { return o.name == s.Group }) {
		return
	}
	g.Starting[h] = append(g.Starting[h], r)
	if g.MarkDirty(slot); r.log == nil {
		return
	}
	r.place = r.log.Now(g.Loop.Index)
	if _, _, known := r.log.Start(r.place.At); known && !r.resumes || r.resumes && r.find() {
		return
	}
	var want *grouplog.Position
	if r.searches = true; r.resumes {
		want = &r.want
	}
	r.log.Search(want, func() { g.Loop.Call(func() { g.searched(h, r) }) })
}

func (r *groupReplay) find() bool {
	if place, ok := r.log.Find(r.want); ok {
		r.place, r.placed = place, true
	}
	return r.placed
}

func (g *GroupReplays) searched(h push.Handle, r *groupReplay) {
	if r.searches = false; r.resumes {
		r.find()
	}
	if g.At(h) != nil {
		g.MarkDirty(h.Slot())
	}
}

// Advance continues the subscriptions of a connection whose output is empty. Control frames overtake
// queued messages, so a position may be sent only then. It reports whether there is more to write.
func (g *GroupReplays) Advance(slot uint32, c *conn.Conn) (more bool) {
	if len(g.Starting) == 0 || c.State != conn.StateOpen {
		return false
	}
	g.NowMS = reactor.MS(g.Loop.Now())
	h := g.Handle(slot)
	g.keep(h, func(r *groupReplay) bool {
		return c.Queue.Count > 0 || c.CtlLen > 0 || c.Is(conn.FlagDead|conn.FlagBlocked) || !g.step(slot, c, r)
	})
	return c.Queue.Count > 0 || c.CtlLen > 0
}

// keep forgets the subscriptions of a connection for which f is false.
func (g *GroupReplays) keep(h push.Handle, f func(*groupReplay) bool) {
	if left := slices.DeleteFunc(g.Starting[h], func(r *groupReplay) bool { return !f(r) }); len(left) > 0 {
		g.Starting[h] = left
	} else {
		delete(g.Starting, h)
	}
}

// Leave forgets a connection's subscription to a group, or all its subscriptions if the name is empty.
func (g *GroupReplays) Leave(slot uint32, group string) {
	if len(g.Starting) > 0 {
		g.keep(g.Handle(slot), func(r *groupReplay) bool { return group != "" && r.name != group })
	}
}

// step reports whether a subscription needs no more attention.
func (g *GroupReplays) step(slot uint32, c *conn.Conn, r *groupReplay) (done bool) {
	switch {
	case r.log == nil:
		g.gap(slot, c, r, r.refusal, "")
		return true
	case r.searches:
		return false
	case !r.resumes:
		return g.sendPosition(slot, c, r)
	case !r.placed:
		g.restart(slot, c, r)
		g.MarkDirty(slot)
		return false
	}
	action := r.log.Read(&r.place, func(msg slab.Ref) bool {
		room := g.Queues.Room(&c.Queue, int(g.Messages.Meta(msg).Len))
		if room {
			g.out.Offer(slot, c, msg, 0)
		}
		return room
	})
	if action == cursor.Gap {
		g.restart(slot, c, r)
		g.MarkDirty(slot)
	}
	return action == cursor.None && r.place.At == r.log.Now(g.Loop.Index).At && !g.delivery.walking(r.group) && !g.Router.Coming(g.Loop.Index, r.name)
}

// restart sends a gap, and continues with the messages that the log still has.
func (g *GroupReplays) restart(slot uint32, c *conn.Conn, r *groupReplay) {
	place, position, known := r.log.Start(r.place.At)
	text := ""
	if r.place, r.placed = place, true; known {
		text = position.String()
	}
	g.gap(slot, c, r, "replay", text)
}

func (g *GroupReplays) gap(slot uint32, c *conn.Conn, r *groupReplay, reason, position string) {
	g.out.Event(slot, c, protocol.GroupGap{Reason: reason, Group: r.name, GroupPos: position})
}

// sendPosition tells a new subscriber where the group stands, unless a message is about to do so.
func (g *GroupReplays) sendPosition(slot uint32, c *conn.Conn, r *groupReplay) (done bool) {
	if g.delivery.walking(r.group) {
		return false
	}
	now := r.log.Now(g.Loop.Index)
	if place, position, known := r.log.Start(now.At); known && place == now {
		pos := ""
		if !g.Awaits(g.Handle(slot)) {
			pos = g.mail.PlaceOf(slot, c) // it has a part for stored group messages only since the first group
		}
		g.out.Event(slot, c, protocol.GroupPosition{Group: r.name, GroupPos: position.String(), Pos: pos})
		return true
	}
	return false
}

// holds decides on a message that a walk brings to a member: Deliver, None or Fetch.
func (g *GroupReplays) holds(slot uint32, w *walk) cursor.Action {
	h := g.Handle(slot)
	at := slices.IndexFunc(g.Starting[h], func(r *groupReplay) bool { return r.group == w.group && r.log != nil })
	if at < 0 {
		return cursor.Deliver
	}
	r, action := g.Starting[h][at], cursor.Deliver
	switch {
	case !r.resumes || w.index == 0 && message.Typed(g.Messages.Tail(w.msg)): // join and leave frames are not logged
		if grouplog.Stamped(g.Messages.Tail(w.msg)) {
			g.Leave(slot, r.name)
		}
	case w.index == 0: // it is older than the log
		action = cursor.None
	case !r.placed:
		action = cursor.Fetch
	default:
		if action = cursor.Live(int64(w.index-r.place.At), !r.log.Valid(r.place)); action == cursor.Deliver {
			g.Leave(slot, r.name)
		}
	}
	g.MarkDirty(slot)
	return action
}

// Stop prepares for an upgrade. The successor gets the logs but not these subscriptions, so a client
// that is behind is asked to reconnect. It then resumes from its position.
func (g *GroupReplays) Stop() {
	for h, all := range g.Starting {
		behind := func(r *groupReplay) bool {
			return r.resumes && (r.log == nil || !r.placed || r.place != r.log.Now(g.Loop.Index))
		}
		if g.At(h) != nil && slices.ContainsFunc(all, behind) {
			g.out.End(h.Slot(), output.Graceful, push.CloseDrain, "upgrade while resuming a group")
		}
	}
	clear(g.Starting)
}
