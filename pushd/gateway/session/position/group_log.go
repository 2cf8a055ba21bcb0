package position

import (
	"math"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/gateway/grouplog"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// GroupLogs keeps the positions of a loop's connections in the logs of resumable groups. A subscription has state
// here only until it has caught up. After that, the messages themselves carry its position.
type GroupLogs struct {
	conns      *conn.Records
	node       *conn.Core
	loop       *reactor.Loop
	queues     *queue.Set
	tracker    *Tracker
	out        *output.Writer
	fanningOut func(group uint32) bool // see Tracker.Attach
	afterGap   func(slot uint32, group string)
	starting   map[push.Handle][]*groupReplay
	polls      map[push.Handle][]grouplog.Log // the logs for which an open poll has sent a position

	onlyPositions bool // during advance: the connection's control frames are positions, which more may join

	sums []sumState // by slot; see sum.go

	// From Tracker.Begin to Start.End.
	login    *wire.Request // if the connection has conn.FlagAllPositions or a sum
	loginSum uint64        // in the client's position
}

// GroupMessage is an ordinary message that is being fanned out.
type GroupMessage struct {
	Msg   slab.Ref       // 0 for a message that was lost
	Group uint32         // the group's index; 0 for a broadcast
	Index grouplog.Index // in the group's log; 0 if the message is not logged
}

// AfterGap sets the function that runs when a member has had a gap in a group. Call it before the loop runs.
func (g *GroupLogs) AfterGap(f func(slot uint32, group string)) { g.afterGap = f }

// CatchingUp reports whether any subscription needs Filter.
func (g *GroupLogs) CatchingUp() bool { return len(g.starting) > 0 }

// groupReplay is a subscription that has no position yet, or is behind its group's log.
type groupReplay struct {
	name     string
	group    uint32       // index
	log      grouplog.Log // none if the subscription was refused
	reason   string       // for a gap
	resumes  bool         // the client has sent a position, so live messages wait in the log
	want     grouplog.Position
	searches bool // the other gateways are being asked
	placed   bool // place is the client's; until then it is where the connection joined
	place    grouplog.Place
	absence  revocation.Absence // its messages are not replayed

	implicit     bool // the client has not subscribed; see all_positions.go
	hadGap       bool // the connection has had a gap that covers the time before the login
	owesPosition bool // the client needs a position frame when it has caught up
	summed       bool // the connection's sum covers it; see sum.go
	bySum        bool // it resumes from that sum, together with the connection's other groups
}

// Subscribe starts a subscription to a group. The connection has tried to join the group; refusal says
// why it is no member.
func (g *GroupLogs) Subscribe(slot uint32, c *conn.Conn, s wire.Subscription, refusal string) {
	if r := g.replayOf(slot, s.Group); r != nil && r.log.Exists() {
		r.owesPosition = r.implicit
		r.implicit = r.bySum
		return
	}
	r := &groupReplay{name: s.Group, reason: refusal}
	if g.login != nil && g.hasSum(slot, c) {
		r.summed = refusal == "" && (!choosesPositions(g.login) || g.inSum(c, s.Group))
		r.bySum = r.summed && g.loginSum != 0
		r.implicit, r.owesPosition = r.bySum, r.bySum
	}
	g.start(slot, c, r, s.Position)
}

// replayOf returns a connection's subscription to a group, or nil if it has none that needs attention.
func (g *GroupLogs) replayOf(slot uint32, group string) *groupReplay {
	for _, r := range g.starting[g.conns.Handle(slot)] {
		if r.name == group {
			return r
		}
	}
	return nil
}

// start finds the place of a new subscription. position is the client's, or empty.
func (g *GroupLogs) start(slot uint32, c *conn.Conn, r *groupReplay, position string) {
	h := g.conns.Handle(slot)
	r.group, _ = g.node.Router.GroupLookup([]byte(r.name))
	if r.name == grouplog.Broadcasts || g.tracker.groups.Origin(r.group, c.Groups) != 0 {
		r.log = g.node.Router.Logs.Open(r.name)
		r.reason = "replay"
		r.absence = g.absence(slot, c, r.name)
	}
	r.want, _ = grouplog.ParsePosition(position) // a damaged one is not found
	r.resumes = position != "" || r.bySum
	g.notePosition(slot, c, r, unknownPosition)
	if !r.log.Exists() && !r.resumes {
		return
	}
	g.starting[h] = append(g.starting[h], r)
	g.conns.MarkDirty(slot)
	if !r.log.Exists() {
		return
	}
	if r.resumes && c.Protocol().Polled {
		g.polls[h] = append(g.polls[h], r.log)
	}
	r.place = r.log.Now(g.loop.Index)
	_, now, known := r.log.Start(r.place.At)
	if known && !r.resumes {
		g.notePosition(slot, c, r, now)
	}
	if !r.bySum && (!known || r.resumes) {
		g.locate(slot, c, r)
	}
}

// locate finds the client's position, or any position for a new subscription. It asks other nodes if necessary.
func (g *GroupLogs) locate(slot uint32, c *conn.Conn, r *groupReplay) {
	h := g.conns.Handle(slot)
	var want *grouplog.Position
	if r.resumes {
		if g.find(h, r) {
			return
		}
		want = &r.want
	}
	r.searches = true
	r.log.Search(want, func() { g.loop.Call(func() { g.searched(h, r) }) })
	if _, now, known := r.log.Start(r.place.At); known && !r.resumes { // without peers, so the hello can have the sum
		g.notePosition(slot, c, r, now)
	}
}

// absence returns the latest time in which a user of a connection may have had no right to a group.
func (g *GroupLogs) absence(slot uint32, c *conn.Conn, group string) (latest revocation.Absence) {
	record := g.node.Router.Revocations
	if !record.Any() || group == grouplog.Broadcasts {
		return latest
	}
	if g.tracker.revoked(slot, c) != nil { // the connection is about to end
		return revocation.Absence{From: math.MaxInt64, To: math.MaxInt64}
	}
	for _, user := range g.conns.Users(slot) {
		a := record.Readmitted(user, group)
		latest = revocation.Absence{From: max(latest.From, a.From), To: max(latest.To, a.To)}
	}
	return latest
}

// beginsInAbsence reports whether a replay from a place may have messages from the time of a user's absence. A client that
// has had a message since the absence began has been back, even if another node saw that.
func (g *GroupLogs) beginsInAbsence(r *groupReplay, place grouplog.Place) (early bool) {
	if r.absence.To != 0 && r.log.PublishedBefore(place) <= r.absence.From+skewMax.Microseconds() {
		r.log.Read(&place, func(first slab.Ref) bool {
			early = g.tracker.publishedAt(first).UnixMicro() < r.absence.To
			return false
		})
	}
	return early
}

// skewMax is more than the clocks of two nodes may differ, plus the time in which a revocation reaches a connection.
const skewMax = 10 * time.Second

func (g *GroupLogs) find(h push.Handle, r *groupReplay) bool {
	if place, ok := r.log.Find(r.want); ok && !g.beginsInAbsence(r, place) {
		r.place = place
		r.placed = true
		r.log.NoteResumed(h, place)
		c := g.conns.At(h)
		if c == nil {
			return true
		}
		g.notePosition(h.Slot(), c, r, r.want)
		if place.At < r.log.Now(g.loop.Index).At {
			g.conns.CountReturn(h.Slot(), c, r.want.String(), true)
		}
	}
	return r.placed
}

func (g *GroupLogs) searched(h push.Handle, r *groupReplay) {
	r.searches = false
	lost := r.resumes && !g.find(h, r)
	c := g.conns.At(h)
	if c == nil {
		return
	}
	if lost {
		g.conns.CountReturn(h.Slot(), c, r.want.String(), false)
	}
	g.conns.MarkDirty(h.Slot())
}

// advance continues the subscriptions of a connection whose output is empty. Control frames overtake
// queued messages, so a position may be sent only then. It reports whether there is more to write.
func (g *GroupLogs) advance(slot uint32, c *conn.Conn) (more bool) {
	if len(g.starting) == 0 || c.State() != conn.StateOpen {
		return false
	}
	g.conns.UpdateClock()
	h := g.conns.Handle(slot)
	g.onlyPositions = false
	g.replayTogether(slot, c)
	g.keep(h, func(r *groupReplay) bool {
		return c.Queue.Count > 0 || g.out.HasControl(slot) && (!g.onlyPositions || r.resumes) || c.Is(conn.FlagDead|conn.FlagBlocked) || !g.step(slot, c, r)
	})
	return c.Queue.Count > 0 || g.out.HasControl(slot)
}

// keep forgets the subscriptions of a connection for which f is false.
func (g *GroupLogs) keep(h push.Handle, f func(*groupReplay) bool) {
	if left := slices.DeleteFunc(g.starting[h], func(r *groupReplay) bool { return !f(r) }); len(left) > 0 {
		g.starting[h] = left
	} else {
		delete(g.starting, h)
	}
}

// leave forgets a connection's subscription to a group.
func (g *GroupLogs) leave(slot uint32, group string) {
	if len(g.starting) > 0 {
		g.keep(g.conns.Handle(slot), func(r *groupReplay) bool { return r.name != group })
	}
}

func (g *GroupLogs) leaveAll(slot uint32) {
	delete(g.polls, g.conns.Handle(slot))
	delete(g.starting, g.conns.Handle(slot))
}

// lacksPosition reports whether a connection has yet to get a position, or the result of a search for one.
func (g *GroupLogs) lacksPosition(slot uint32) bool {
	return slices.ContainsFunc(g.starting[g.conns.Handle(slot)], func(r *groupReplay) bool { return !r.placed || !r.resumes })
}

// step reports whether a subscription needs no more attention.
func (g *GroupLogs) step(slot uint32, c *conn.Conn, r *groupReplay) (done bool) {
	if r.searches || r.bySum || r.implicit && !r.placed && g.tracker.recalling(slot) { // the recall may bring a gap
		return false
	}
	if !r.resumes {
		return g.sendPosition(slot, c, r)
	}
	action := cursor.Gap
	if r.placed {
		action = g.read(slot, c, r, math.MaxInt)
	}
	if action == cursor.Gap && r.implicit {
		g.restartImplicit(slot, c, r)
		return !r.log.Exists()
	}
	if action == cursor.Gap {
		g.restart(slot, c, r)
		if r.log.Exists() {
			g.afterGap(slot, r.name)
		}
		return !r.log.Exists()
	}
	caughtUp := action == cursor.None && r.place.At == r.log.Now(g.loop.Index).At
	done = caughtUp && !g.fanningOut(r.group) && !g.node.Router.Activity.Queued(g.loop.Index, r.name)
	if done && r.owesPosition && c.Queue.Count == 0 { // a queued message has the position
		return g.sendPosition(slot, c, r)
	}
	return done
}

// read queues up to limit messages of a subscription, as far as they fit.
func (g *GroupLogs) read(slot uint32, c *conn.Conn, r *groupReplay, limit int) cursor.Action {
	return r.log.Read(&r.place, func(msg slab.Ref) bool {
		if limit == 0 || !g.queues.Room(&c.Queue, int(g.node.Messages.Meta(msg).Len)) {
			return false
		}
		limit--
		moved := g.passMessage(slot, c, r.group, msg)
		if !g.tracker.dropDeleted(msg) {
			g.offer(slot, c, msg, 0, moved)
		}
		return true
	})
}

// skipMissing moves a subscription past the messages that its log lacks. It returns the new position, or "" if the log
// has no positions.
func (g *GroupLogs) skipMissing(slot uint32, c *conn.Conn, r *groupReplay) string {
	delete(g.polls, g.conns.Handle(slot)) // the client may be left without a position
	place, position, known := r.log.Start(r.place.At)
	r.place = place
	r.placed = true
	g.conns.MarkDirty(slot)
	if !known {
		return ""
	}
	g.notePosition(slot, c, r, position)
	return position.String()
}

// sendPosition tells a new subscriber where the group stands, unless a message is about to do so.
func (g *GroupLogs) sendPosition(slot uint32, c *conn.Conn, r *groupReplay) (done bool) {
	if g.fanningOut(r.group) {
		return false
	}
	now := r.log.Now(g.loop.Index)
	if place, position, known := r.log.Start(now.At); known && place == now {
		g.notePosition(slot, c, r, position)
		if r.summed && r.implicit && !r.owesPosition {
			return true
		}
		pos := ""
		if !g.tracker.recalling(slot) {
			pos = g.tracker.stored.frames.position(slot, c) // it has a part for stored group messages only since the first group
		}
		g.onlyPositions = g.out.EventSoon(slot, c, protocol.GroupPosition{Group: r.name, GroupPos: position.String(), Pos: pos})
		return true
	}
	return false
}

// Filter decides on a message that a fan-out brings to a member: Deliver, None or Fetch.
func (g *GroupLogs) Filter(slot uint32, m GroupMessage) cursor.Action {
	h := g.conns.Handle(slot)
	at := slices.IndexFunc(g.starting[h], func(r *groupReplay) bool { return r.group == m.Group && r.log.Exists() })
	if at < 0 {
		return cursor.Deliver
	}
	r := g.starting[h][at]
	action := cursor.Deliver
	switch {
	case !r.resumes || m.Index == 0 && message.Typed(g.node.Messages.Tail(m.Msg)): // join and leave frames are not logged
		if grouplog.Stamped(g.node.Messages.Tail(m.Msg)) {
			g.leave(slot, r.name)
		}
	case m.Index == 0: // it is older than the log
		action = cursor.None
	case !r.placed:
		action = cursor.Fetch
	default:
		action = cursor.Live(int64(m.Index-r.place.At), r.bySum || !r.log.Valid(r.place))
		if action == cursor.Deliver {
			g.leave(slot, r.name)
		}
	}
	g.conns.MarkDirty(slot)
	return action
}

// replayable reports whether a client's next poll gets the message of a fan-out from the group's log, if the
// response to this poll is lost.
func (g *GroupLogs) replayable(h push.Handle, m GroupMessage) bool {
	return m.Index != 0 && slices.Contains(g.polls[h], g.node.Router.LogOf(m.Group))
}

// stop prepares for an upgrade. The successor gets the logs but not these subscriptions, so a client
// that is behind is asked to reconnect. It then resumes from its position.
func (g *GroupLogs) stop() {
	for h, all := range g.starting {
		behind := func(r *groupReplay) bool {
			return r.resumes && (!r.log.Exists() || !r.placed || r.place != r.log.Now(g.loop.Index))
		}
		if g.conns.At(h) != nil && slices.ContainsFunc(all, behind) {
			g.out.End(h.Slot(), output.Graceful, push.CloseDrain, "upgrade while resuming a group")
		}
	}
	clear(g.starting)
}
