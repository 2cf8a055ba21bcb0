package position

import (
	"math"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// Subscriptions keeps the places of a loop's connections in the logs of users, groups and broadcasts. A subscription has
// state here only until it has caught up. After that, the messages themselves carry its position.
type Subscriptions struct {
	conns      *conn.Records
	node       *conn.Core
	loop       *reactor.Loop
	queues     *queue.Set
	tracker    *Tracker
	out        *output.Writer
	fanningOut func(group uint32) bool // see Tracker.Attach
	afterGap   func(slot uint32, group string)
	broadcasts recent.Log // see openBroadcasts
	starting   map[push.Handle][]*subscription

	onlyPositions bool // during advance: the connection's control frames are positions, which more may join

	sums []sumState // by slot; see sum.go

	// From Tracker.Begin to Start.End.
	login    *wire.Request // nil unless the connection is resumable
	loginSum uint64        // in the client's position
}

// subscription is a connection's interest in one log, while it has no position there or is behind.
type subscription struct {
	name   recent.Name
	group  uint32     // index; 0 for a user and for broadcasts
	log    recent.Log // none if the subscription was refused, or if the node has too many logs
	reason string     // for a gap

	// A subscription that resumes reads the log, and new messages wait there. Any other only needs a position.
	resumes  bool
	want     *recent.Position // the client's; nil if it has none, or until its sum is found
	searches bool             // the other nodes are being asked
	placed   bool             // place is the client's; until then it is where the connection joined
	place    recent.Place
	absence  revocation.Absence // its messages are not replayed

	// implicit says that the application does not know of the subscription, which therefore shares the connection's gap.
	// That is so for the user, for broadcasts, for assigned groups, and for all that the client's sum covers.
	implicit     bool
	atLogin      bool // the login has yet to decide on its gap; see login.go
	uncovered    bool // the client resumes, but has no position here
	owesPosition bool // the client needs a position frame when it has caught up
	summed       bool // the connection's sum covers it; see sum.go
	bySum        bool // it resumes from that sum, together with the connection's other groups
	issuedHere   bool // of a user: the client's position is from this node, and has no sum
}

func (r *subscription) isGroup(name string) bool { return !r.name.IsUser && r.name.Text == name }

// GroupMessage is an ordinary message that is being fanned out.
type GroupMessage struct {
	Msg   slab.Ref     // 0 for a message that was lost
	Group uint32       // the group's index; 0 for a broadcast
	Index recent.Index // in the group's log; 0 if the message is not logged
}

// AfterGap sets the function that runs when a member has had a gap in a group. Call it before the loop runs.
func (g *Subscriptions) AfterGap(f func(slot uint32, group string)) { g.afterGap = f }

// CatchingUp reports whether any subscription needs Filter.
func (g *Subscriptions) CatchingUp() bool { return len(g.starting) > 0 }

// BroadcastEnded continues the subscriptions that wait for a broadcast which has not visited their connection.
func (g *Subscriptions) BroadcastEnded() {
	for h := range g.starting {
		g.conns.MarkDirty(h.Slot())
	}
}

// first returns a connection's first subscription that meets a condition, or nil.
func (g *Subscriptions) first(slot uint32, condition func(*subscription) bool) *subscription {
	if len(g.starting) == 0 {
		return nil
	}
	all := g.starting[g.conns.Handle(slot)]
	if i := slices.IndexFunc(all, condition); i >= 0 {
		return all[i]
	}
	return nil
}

func (g *Subscriptions) toGroup(slot uint32, group string) *subscription {
	return g.first(slot, func(r *subscription) bool { return r.isGroup(group) })
}

func (g *Subscriptions) add(slot uint32, r *subscription) {
	h := g.conns.Handle(slot)
	g.starting[h] = append(g.starting[h], r)
	g.conns.MarkDirty(slot)
}

// keep forgets the subscriptions of a connection for which f is false.
func (g *Subscriptions) keep(h push.Handle, f func(*subscription) bool) {
	if left := slices.DeleteFunc(g.starting[h], func(r *subscription) bool { return !f(r) }); len(left) > 0 {
		g.starting[h] = left
	} else {
		delete(g.starting, h)
	}
}

// leave forgets a connection's subscription to a group.
func (g *Subscriptions) leave(slot uint32, group string) {
	if len(g.starting) > 0 {
		g.keep(g.conns.Handle(slot), func(r *subscription) bool { return !r.isGroup(group) })
	}
}

// locate finds the client's position, or any position if it has none. It asks other nodes if necessary.
func (g *Subscriptions) locate(slot uint32, r *subscription) {
	h := g.conns.Handle(slot)
	_, _, agreed := r.log.Start(r.place.At)
	if g.find(h, r) || agreed && (r.want == nil || !g.node.Router.Logs.InFleet()) {
		return
	}
	r.log.Search(r.want, g.awaitSearch(h, r))
}

// awaitSearch returns the function that ends a search for a subscription.
func (g *Subscriptions) awaitSearch(h push.Handle, r *subscription) (done func()) {
	r.searches = true
	return func() {
		g.loop.Call(func() {
			r.searches = false
			if c := g.conns.At(h); c != nil {
				g.find(h, r)
				g.searched(h.Slot(), c)
			}
		})
	}
}

func (g *Subscriptions) searched(slot uint32, c *conn.Conn) {
	g.conns.MarkDirty(slot)
	g.tracker.continueLogin(slot, c)
}

// find reports whether the subscription has the client's place.
func (g *Subscriptions) find(h push.Handle, r *subscription) bool {
	if r.want == nil || r.placed {
		return r.placed
	}
	place, ok := r.log.Find(*r.want)
	if !ok || g.beginsInAbsence(r, place) {
		return false
	}
	r.place, r.placed = place, true
	if c := g.conns.At(h); c != nil && !r.name.IsUser {
		g.notePosition(h.Slot(), c, r, *r.want)
		if place.At < r.log.Now(g.loop.Index).At {
			g.conns.CountReturn(h.Slot(), c, r.want.String(), true)
		}
	}
	return true
}

// advance continues the subscriptions of a connection whose queue is empty. Control frames overtake queued messages,
// so a position may be sent only then. It reports whether there is more to write.
func (g *Subscriptions) advance(slot uint32, c *conn.Conn) (more bool) {
	if len(g.starting) == 0 || c.State() != conn.StateOpen {
		return false
	}
	g.conns.UpdateClock()
	g.onlyPositions = false
	g.replayTogether(slot, c)
	g.keep(g.conns.Handle(slot), func(r *subscription) bool {
		return c.Queue.Count > 0 || g.out.HasControl(slot) && (!g.onlyPositions || r.resumes) || c.Is(conn.FlagDead|conn.FlagBlocked) || !g.step(slot, c, r)
	})
	return c.Queue.Count > 0 || g.out.HasControl(slot)
}

// step reports whether a subscription needs no more attention.
func (g *Subscriptions) step(slot uint32, c *conn.Conn, r *subscription) (done bool) {
	switch {
	case r.searches || r.bySum || r.atLogin:
		return false
	case !r.resumes:
		return g.sendPosition(slot, c, r)
	}
	action := cursor.Gap
	if r.placed {
		action = g.read(slot, c, r, math.MaxInt)
	}
	switch {
	case action == cursor.Gap:
		g.restart(slot, c, r)
		return !r.log.Exists()
	case action != cursor.None:
		return false
	case r.name.IsUser:
		r.resumes = false
		return g.sendPosition(slot, c, r)
	}
	done = r.place.At == r.log.Now(g.loop.Index).At && !g.isUnderWay(r.group)
	if done && r.owesPosition && c.Queue.Count == 0 { // a queued message has the position
		return g.sendPosition(slot, c, r)
	}
	return done
}

// isUnderWay reports whether a frame for a group may have yet to reach the loop's members.
func (g *Subscriptions) isUnderWay(group uint32) bool {
	return g.fanningOut(group) || g.node.Router.Queued(g.loop.Index, group)
}

// read queues up to limit messages of a subscription, as far as they fit.
func (g *Subscriptions) read(slot uint32, c *conn.Conn, r *subscription, limit int) cursor.Action {
	if r.name.IsUser && !c.Is(conn.FlagResume) { // a further user has logged in, whose messages have been left out too
		r.log = recent.Log{}
		return cursor.Gap
	}
	return r.log.Read(&r.place, func(msg slab.Ref, at recent.Index, after recent.Position) bool {
		if limit == 0 || !g.queues.Room(&c.Queue, int(g.node.Messages.Meta(msg).Len)) {
			return false
		}
		limit--
		if r.name.IsUser {
			g.tracker.replayToUser(slot, c, msg, placeOf(at, after))
		} else if moved := g.passMessage(slot, c, r.group, msg); !g.tracker.dropDeleted(msg) {
			g.offer(slot, c, msg, moved)
		}
		return true
	})
}

// skipMissing moves a subscription past the messages that its log lacks. It returns the new position in a group, or ""
// if the log has no positions.
func (g *Subscriptions) skipMissing(slot uint32, c *conn.Conn, r *subscription) string {
	if !r.log.Exists() {
		return ""
	}
	if _, full := r.log.Overflowed(); full && r.name.IsUser && !r.placed && r.want != nil && r.log.Lacks(*r.want) > 0 {
		r.place.At = 0 // the client's position is older than the log, so it lacks all these messages
	}
	place, position, agreed := r.log.Start(r.place.At)
	r.place, r.placed = place, true
	g.conns.MarkDirty(slot)
	switch {
	case r.name.IsUser:
		g.tracker.states[slot] = placeOf(place.At, position)
	case agreed:
		g.notePosition(slot, c, r, position)
		return position.String()
	}
	return ""
}

// settle notes where a subscription stands that does not resume. ok is false while that is not known.
func (g *Subscriptions) settle(slot uint32, c *conn.Conn, r *subscription) (_ recent.Position, ok bool) {
	now := r.log.Now(g.loop.Index)
	place, position, agreed := r.log.Start(now.At)
	switch {
	case !agreed:
		r.log.Await(g.awaitSearch(g.conns.Handle(slot), r))
	case place != now:
	case r.name.IsUser:
		return position, g.tracker.renumber(slot, placeOf(place.At, position))
	case !g.fanningOut(r.group):
		g.notePosition(slot, c, r, position)
		return position, true
	}
	return 0, false
}

// sendPosition tells a subscriber where the log stands, unless a message is about to do so.
func (g *Subscriptions) sendPosition(slot uint32, c *conn.Conn, r *subscription) (done bool) {
	position, ok := g.settle(slot, c, r)
	if ok && g.needsFrame(r) {
		pos := ""
		if !g.tracker.resuming(slot) {
			pos = g.tracker.stored.Position(slot, c) // it has a part for stored group messages only since the first group
		}
		g.onlyPositions = g.out.EventSoon(slot, c, protocol.GroupPosition{Group: r.name.Text, GroupPos: position.String(), Pos: pos})
	}
	return ok
}

// needsFrame reports whether the client keeps the position of a subscription apart from its pos.
func (g *Subscriptions) needsFrame(r *subscription) bool {
	return !r.name.IsUser && (!r.summed || !r.implicit || r.owesPosition)
}

// lacksPosition reports whether a connection has yet to get a position, or the result of a search for one.
func (g *Subscriptions) lacksPosition(slot uint32) bool {
	return g.first(slot, func(r *subscription) bool { return !r.placed || !r.resumes || r.atLogin }) != nil
}

// Filter decides on a message that a fan-out brings to a member: Deliver, None or Fetch.
func (g *Subscriptions) Filter(slot uint32, m GroupMessage) cursor.Action {
	r := g.first(slot, func(r *subscription) bool { return r.group == m.Group && !r.name.IsUser && r.log.Exists() })
	if r == nil {
		return cursor.Deliver
	}
	action := cursor.Deliver
	switch {
	case !r.resumes || m.Index == 0 && message.Typed(g.node.Messages.Tail(m.Msg)): // join and leave frames are not logged
		if recent.Stamped(g.node.Messages.Tail(m.Msg)) {
			g.leave(slot, r.name.Text)
		}
	case m.Index == 0: // it is older than the log
		action = cursor.None
	case !r.placed:
		action = cursor.Fetch
	default:
		action = cursor.Live(int64(m.Index-r.place.At), r.bySum || r.atLogin || !r.log.Valid(r.place))
		if action == cursor.Deliver {
			g.leave(slot, r.name.Text)
		}
	}
	g.conns.MarkDirty(slot)
	return action
}

// renew has a connection learn its positions again, after a loss has made its logs search for them.
func (g *Subscriptions) renew(slot uint32, c *conn.Conn) {
	if !c.Is(conn.FlagResume) {
		return
	}
	if log := g.tracker.userLog(slot, c); log.Exists() && g.toUser(slot) == nil {
		g.add(slot, &subscription{name: recent.Name{IsUser: true}, log: log, reason: "replay", implicit: true})
	}
	if !g.hasSum(slot, c) {
		return
	}
	renewGroup := func(group uint32) {
		name, log := g.node.Router.GroupName(group), g.node.Router.LogOf(group)
		if log.Exists() && g.toGroup(slot, name) == nil {
			g.add(slot, &subscription{name: recent.Name{Text: name}, group: group, log: log, implicit: true, summed: true})
		}
	}
	renewGroup(0)
	for group, position := range g.tracker.groups.Positions(c.Groups) {
		if position != 0 {
			renewGroup(group)
		}
	}
}

// stop prepares for an upgrade. The successor gets the logs but not these subscriptions, so a client that is behind in
// a group is asked to reconnect. It then resumes from its position.
func (g *Subscriptions) stop() {
	for h := range g.starting {
		behind := func(r *subscription) bool {
			return r.resumes && (r.atLogin || !r.log.Exists() || !r.placed || !r.name.IsUser && r.place != r.log.Now(g.loop.Index))
		}
		switch slot := h.Slot(); {
		case g.conns.At(h) == nil:
		case g.first(slot, behind) != nil:
			g.out.End(slot, output.Graceful, push.CloseDrain, "upgrade while resuming")
		case g.toUser(slot) != nil:
			g.conns.Due(slot, conn.DueReplay, time.Millisecond) // see inheritReplay
		}
	}
}
