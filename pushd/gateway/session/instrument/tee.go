package instrument

import (
	"encoding/json"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/tap"
)

// Tee is what a loop knows of the tee that mirrors its connections. Owned by
// the loop.
type Tee struct {
	conns  *conn.Records
	node   *conn.Core
	tap    *tap.Tap // nil if nothing is mirrored
	loop   *reactor.Loop
	groups *router.Members

	shard  *tap.Shard
	gen    uint64    // of the tap, when it was looked at last
	state  tap.State // adopted; Run is 0 while nothing is mirrored
	marks  bool      // connections may have FlagsTee
	walk   teeWalk
	cursor uint32
	due    int64 // ns clock until which the walk rests
	users  int   // torn ones that were heard of
	out    teewire.Out
	reopen []push.Handle // see Followed
}

// teeWalk is what is done to all connections, a slice at a time.
type teeWalk uint8

const (
	walkNone   teeWalk = iota
	walkClear          // take the marks of the tee before away
	walkChoose         // let connections join or leave
)

// Slices of walks, in connections. Choosing looks its users up; joining also
// writes them down.
const (
	clearSlice  = 4096
	chooseSlice = 512
	joinSlice   = 128
	// joinRest is how long joining waits for buffer space.
	joinRest = 10 * time.Millisecond
)

// Active reports whether a tee is running.
func (e *Tee) Active() bool { return e.state.Run != 0 }

// Note looks, at each tick, whether the tap has changed.
func (e *Tee) Note() {
	if e.tap == nil {
		return
	}
	gen := e.tap.Gen()
	if gen == e.gen {
		return
	}
	e.gen = gen
	switch st := e.tap.State(); {
	case e.walk == walkClear: // it takes up at its end what is mirrored then
	case st.Run != e.state.Run:
		e.state = tap.State{}
		e.walk, e.cursor = walkClear, 1
	case st.Sample != e.state.Sample:
		e.state = st
		e.choose()
	}
	e.tearUsers()
}

// choose begins to hold all connections against the sample.
func (e *Tee) choose() {
	e.walk, e.cursor, e.due = walkChoose, 1, 0
	e.shard.Joining(true)
}

// Step gives a walk under way one slice; busy asks for a further turn.
func (e *Tee) Step() (busy bool) {
	if len(e.reopen) > 0 {
		e.reopenAll()
	}
	switch e.walk {
	case walkClear:
		e.stepClear()
		return true
	case walkChoose:
		return e.stepChoose()
	}
	return false
}

func (e *Tee) stepClear() {
	for n := 0; e.marks && n < clearSlice && e.cursor < e.conns.High(); n++ {
		c := e.conns.Conn(e.cursor)
		e.setSampled(c, false)
		c.Clear(conn.FlagTorn)
		e.cursor++
	}
	if e.marks && e.cursor < e.conns.High() {
		return
	}
	e.walk, e.marks = walkNone, false
	if st := e.tap.State(); st.Run != 0 {
		e.state, e.users = st, 0
		e.shard.Adopt(st.Run)
		e.choose()
	}
}

// stepChoose works in a share of tap.cpu_percent_max and of the buffers: who
// was mirrored before loses nothing by those who join.
func (e *Tee) stepChoose() (busy bool) {
	now := e.loop.Now()
	if now < e.due {
		return false
	}
	if !e.shard.Roomy() {
		e.due = now + int64(joinRest)
		e.loop.Alarm(e.due)
		return false
	}
	start := e.node.Clock.Now()
	joined := 0
	for n := 0; n < chooseSlice && joined < joinSlice && e.cursor < e.conns.High(); n++ {
		if c := e.conns.Conn(e.cursor); c.State() == conn.StateOpen && !c.Is(conn.FlagTorn) && e.chosen(e.cursor, c) {
			joined++
		}
		e.cursor++
	}
	end := e.node.Clock.Now()
	e.shard.Spent(end - start)
	if e.cursor >= e.conns.High() {
		e.walk = walkNone
		e.shard.Joining(false)
		return false
	}
	e.due = start + e.shard.Pace(end-start)
	e.loop.Alarm(e.due)
	return e.due <= end
}

// chosen lets an open connection join or leave the sample; true if it joined.
// A long poll is not joined: what is left of its wait is short, and the next
// one is seen from its beginning.
func (e *Tee) chosen(slot uint32, c *conn.Conn) bool {
	users := e.conns.Users(slot)
	slices.Reverse(users) // the first login decides
	if c.Queue.Dialect {
		users = slices.Insert(users, 0, e.conns.GuestName(slot, c))
	}
	in := len(users) > 0 && tap.In(users[0], e.state.Sample)
	switch {
	case in == c.Is(conn.FlagSampled) || in && c.Protocol().Polled:
		return false
	case !in:
		e.setSampled(c, false)
		e.shard.Leave(uint64(e.conns.Handle(slot)), e.state.Why)
		return false
	}
	o := &teewire.Open{Users: users, Joined: true, Blocked: c.Is(conn.FlagBlocked), Queued: c.Queue.Count,
		Age: time.Duration(e.conns.NowMS-c.Opened()) * time.Millisecond, RTT: time.Duration(atomic.LoadUint32(&e.conns.Cols.RTT[slot])) * time.Microsecond}
	e.mirror(slot, c, o)
	return true
}

// Sample mirrors a connection that opens, if its first user is in the sample.
func (e *Tee) Sample(slot uint32, c *conn.Conn, users []string, poll time.Duration) {
	if e.state.Run == 0 || len(users) == 0 || !tap.In(users[0], e.state.Sample) {
		return
	}
	e.mirror(slot, c, &teewire.Open{Users: users, Poll: poll})
}

func (e *Tee) mirror(slot uint32, c *conn.Conn, o *teewire.Open) {
	e.marks = true
	users := o.Users
	o.Users = slices.Clone(users)                                  // the tap may hide them
	for _, g := range slices.Backward(e.groups.Groups(c.Groups)) { // in the order of joining
		name := e.node.Router.GroupName(g)
		o.Groups = append(o.Groups, name)
		o.GroupSizes = append(o.GroupSizes, uint32(e.node.Router.GroupSize(name)))
	}
	o.TLS = e.conns.TLSConns.Mirrored(slot)
	o.AllPositions = c.Is(conn.FlagAllPositions)
	o.Deflate = c.Is(conn.FlagOffersDeflate | conn.FlagDeflate)
	o.At, o.Conn, o.Proto, o.Resume = e.loop.Now(), uint64(e.conns.Handle(slot)), c.Proto(), c.Is(conn.FlagResume)
	switch {
	case slices.ContainsFunc(users, e.tap.Torn):
		e.shard.Lost(teewire.KindOpen)
		c.Set(conn.FlagTorn)
	case !e.shard.Open(o):
		c.Set(conn.FlagTorn)
	default:
		e.setSampled(c, true)
		e.Also(slot, c, users)
	}
}

// Also mirrors the messages of all users of a connection in the sample, of
// which the first has decided. A user who is torn has none any more.
func (e *Tee) Also(slot uint32, c *conn.Conn, users []string) {
	if !c.Is(conn.FlagSampled) {
		return
	}
	for _, u := range users {
		why := teewire.DropNone
		switch {
		case e.tap.Torn(u):
			why = teewire.DropTorn
		case !e.tap.Also(u):
			why = teewire.DropBuffer
		default:
			continue
		}
		e.tear(c)
		e.shard.Leave(uint64(e.conns.Handle(slot)), why)
		return
	}
}

// tear takes a connection with a hole out of the sample until the tee ends.
func (e *Tee) tear(c *conn.Conn) {
	e.setSampled(c, false)
	c.Set(conn.FlagTorn)
}

// tearUsers lets the connections go of users of whom a message was left out.
func (e *Tee) tearUsers() {
	if e.state.Run == 0 {
		return
	}
	for _, u := range e.tap.TornUsers(e.users) {
		e.users++
		for _, h := range e.node.Router.Sessions(u) {
			if h.Loop() != e.loop.Index {
				continue
			}
			if c := e.conns.At(h); c != nil && c.Is(conn.FlagSampled) {
				e.tear(c)
				e.shard.Leave(uint64(h), teewire.DropTorn)
			}
		}
	}
}

// Received mirrors a client's command. known says that it was understood. A login
// by token is mirrored by login.
func (e *Tee) Received(slot uint32, c *conn.Conn, b []byte, known bool) {
	switch {
	case e.state.Run == 0:
	case c.Is(conn.FlagTorn):
		e.shard.Lost(teewire.KindIn)
	case !e.shard.In(e.loop.Now(), uint64(e.conns.Handle(slot)), b, known):
		e.tear(c)
	}
}

// Login mirrors a login by token as one of the users that the token names.
// A token that was refused is not mirrored: nobody else could refuse it.
func (e *Tee) Login(slot uint32, c *conn.Conn, ref json.RawMessage, users []string) {
	for _, u := range users {
		b, err := json.Marshal(struct {
			Type string          `json:"type"`
			User string          `json:"user"`
			Ref  json.RawMessage `json:"ref,omitempty"`
		}{"login", u, ref})
		if err == nil {
			e.Received(slot, c, b, true)
		}
		ref = nil // one answer
	}
}

// Moved mirrors that a back end has changed a connection's groups. Only a WebSocket
// could do that by itself; others leave the sample.
func (e *Tee) Moved(slot uint32, c *conn.Conn, command, group string) {
	if !c.Protocol().Duplex {
		if c.Is(conn.FlagSampled) {
			e.tear(c)
			e.shard.Leave(uint64(e.conns.Handle(slot)), teewire.DropTorn)
		}
		return
	}
	b, err := json.Marshal(map[string]string{"type": command, "group": group})
	if err == nil {
		e.Received(slot, c, b, true)
	}
}

// Followed mirrors that a connection has joined or left a group that its user follows. A stream has no commands,
// so its mirror is closed, and the next Step opens it with the new groups. A poll has them from its next request on.
func (e *Tee) Followed(slot uint32, c *conn.Conn, command, group string) {
	switch {
	case !c.Is(conn.FlagSampled) || c.Protocol().Polled:
	case c.Protocol().Duplex:
		e.Moved(slot, c, command, group)
	default:
		e.Ended(slot, c, push.CloseClient)
		e.reopen = append(e.reopen, e.conns.Handle(slot))
	}
}

func (e *Tee) reopenAll() {
	for _, h := range e.reopen {
		c := e.conns.At(h)
		if e.Active() && c != nil && c.State() == conn.StateOpen && !c.Is(conn.FlagsTee) {
			e.chosen(h.Slot(), c)
		}
	}
	e.reopen = nil
}

// Wrote mirrors what a socket took: frames are whole messages, bytes all that
// was written.
func (e *Tee) Wrote(slot uint32, c *conn.Conn, frames uint32, bytes uint64) {
	switch {
	case e.state.Run == 0:
	case c.Is(conn.FlagTorn):
		e.shard.Lost(teewire.KindOut)
	default:
		e.out = teewire.Out{At: e.loop.Now(), Conn: uint64(e.conns.Handle(slot)), Frames: frames, Bytes: uint32(bytes),
			Queued: c.Queue.Count, Blocked: c.Is(conn.FlagBlocked)}
		if !e.shard.Out(&e.out) {
			e.tear(c)
		}
	}
}

// Ended mirrors the end of a connection, or of a long poll.
func (e *Tee) Ended(slot uint32, c *conn.Conn, why push.CloseReason) {
	switch {
	case e.state.Run == 0:
	case c.Is(conn.FlagTorn):
		e.shard.Lost(teewire.KindClose)
	default:
		e.shard.Close(&teewire.Close{At: e.loop.Now(), Conn: uint64(e.conns.Handle(slot)), Reason: why})
	}
	e.setSampled(c, false)
	c.Clear(conn.FlagTorn)
}

// setSampled notes whether a connection is mirrored.
func (e *Tee) setSampled(c *conn.Conn, in bool) {
	switch {
	case in == c.Is(conn.FlagSampled):
	case in:
		c.Set(conn.FlagSampled)
		e.conns.Totals.Sampled++
	default:
		c.Clear(conn.FlagSampled)
		e.conns.Totals.Sampled--
	}
}

// LoggedOut mirrors that a renewed token has logged a user out.
func (e *Tee) LoggedOut(slot uint32, c *conn.Conn, user string) {
	if c.Is(conn.FlagsTee) {
		b, _ := json.Marshal(map[string]string{"type": "logout", "user": user}) // strings
		e.Received(slot, c, b, true)
	}
}
