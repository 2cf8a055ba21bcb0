package instrument

import (
	"encoding/json"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/internal/teewire"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/observe/tap"
)

// Tee is what a loop knows of the tee that mirrors its connections. Owned by
// the loop.
type Tee struct {
	*conn.Records
	groups *router.Members

	shard  *tap.Shard
	Gen    uint64    // of the tap, when it was looked at last
	Now    tap.State // adopted; Run is 0 while nothing is mirrored
	Marks  bool      // connections may have FlagsTee
	Walk   teeWalk
	cursor uint32
	due    int64 // ns clock until which the walk rests
	users  int   // torn ones that were heard of
	out    teewire.Out
}

// NewTee returns the tee of a loop.
func NewTee(r *conn.Records, groups *router.Members) *Tee {
	e := &Tee{Records: r, groups: groups}
	if r.Tap != nil {
		e.shard = r.Tap.Loop(r.Loop.Index)
	}
	return e
}

// teeWalk is what is done to all connections, a slice at a time.
type teeWalk uint8

const (
	WalkNone   teeWalk = iota
	WalkClear          // take the marks of the tee before away
	walkChoose         // let connections join or leave
)

// Slices of walks, in connections. Choosing looks its users up; joining also
// writes them down.
const (
	ClearSlice  = 4096
	chooseSlice = 512
	joinSlice   = 128
	// joinRest is how long joining waits for room.
	joinRest = 10 * time.Millisecond
)

// Note looks, at each tick, whether the tap has changed.
func (e *Tee) Note() {
	if e.Tap == nil {
		return
	}
	gen := e.Tap.Gen()
	if gen == e.Gen {
		return
	}
	e.Gen = gen
	switch st := e.Tap.State(); {
	case e.Walk == WalkClear: // it takes up at its end what is mirrored then
	case st.Run != e.Now.Run:
		e.Now = tap.State{}
		e.Walk, e.cursor = WalkClear, 1
	case st.Sample != e.Now.Sample:
		e.Now = st
		e.choose()
	}
	e.tearUsers()
}

// choose begins to hold all connections against the sample.
func (e *Tee) choose() {
	e.Walk, e.cursor, e.due = walkChoose, 1, 0
	e.shard.Joining(true)
}

// Step gives a walk under way one slice; busy asks for a further turn.
func (e *Tee) Step() (busy bool) {
	switch e.Walk {
	case WalkClear:
		e.stepClear()
		return true
	case walkChoose:
		return e.stepChoose()
	}
	return false
}

func (e *Tee) stepClear() {
	for n := 0; e.Marks && n < ClearSlice && e.cursor < e.Slots.High(); n++ {
		c := &e.Conns[e.cursor]
		e.SetSampled(c, false)
		c.Clear(conn.FlagTorn)
		e.cursor++
	}
	if e.Marks && e.cursor < e.Slots.High() {
		return
	}
	e.Walk, e.Marks = WalkNone, false
	if st := e.Tap.State(); st.Run != 0 {
		e.Now, e.users = st, 0
		e.shard.Adopt(st.Run)
		e.choose()
	}
}

// stepChoose works in a share of tap.cpu_percent_max and of the buffers: who
// was mirrored before loses nothing by those who join.
func (e *Tee) stepChoose() (busy bool) {
	now := e.Loop.Now()
	if now < e.due {
		return false
	}
	if !e.shard.Roomy() {
		e.due = now + int64(joinRest)
		e.Loop.Alarm(e.due)
		return false
	}
	start := e.Clock.Now()
	joined := 0
	for n := 0; n < chooseSlice && joined < joinSlice && e.cursor < e.Slots.High(); n++ {
		if c := &e.Conns[e.cursor]; c.State == conn.StateOpen && !c.Is(conn.FlagTorn) && e.chosen(e.cursor, c) {
			joined++
		}
		e.cursor++
	}
	end := e.Clock.Now()
	e.shard.Spent(end - start)
	if e.cursor >= e.Slots.High() {
		e.Walk = WalkNone
		e.shard.Joining(false)
		return false
	}
	e.due = start + e.shard.Pace(end-start)
	e.Loop.Alarm(e.due)
	return e.due <= end
}

// chosen lets an open connection join or leave the sample; true if it joined.
// A long poll is not joined: what is left of its wait is short, and the next
// one is seen from its beginning.
func (e *Tee) chosen(slot uint32, c *conn.Conn) bool {
	users := e.Router.Users(e.Handle(slot), c.Users)
	slices.Reverse(users) // the first login decides
	if c.Queue.Dialect {
		users = slices.Insert(users, 0, e.GuestName(slot, c))
	}
	in := len(users) > 0 && tap.In(users[0], e.Now.Sample)
	switch {
	case in == c.Is(conn.FlagSampled) || in && c.Protocol().Polled:
		return false
	case !in:
		e.SetSampled(c, false)
		e.shard.Leave(uint64(e.Handle(slot)), e.Now.Why)
		return false
	}
	o := &teewire.Open{Users: users, Joined: true, Blocked: c.Is(conn.FlagBlocked), Queued: c.Queue.Count,
		Age: time.Duration(e.NowMS-c.Opened) * time.Millisecond, RTT: time.Duration(atomic.LoadUint32(&e.Cols.RTT[slot])) * time.Microsecond}
	for _, g := range e.groups.Groups(c.Groups) {
		o.Groups = append(o.Groups, e.Router.GroupName(g))
	}
	e.mirror(slot, c, o)
	return true
}

// Sample mirrors a connection that opens, if its first user is in the sample.
func (e *Tee) Sample(slot uint32, c *conn.Conn, users, groups []string, poll time.Duration) {
	if e.Now.Run == 0 || !tap.In(users[0], e.Now.Sample) {
		return
	}
	e.mirror(slot, c, &teewire.Open{Users: users, Groups: slices.Clone(groups), Poll: poll})
}

func (e *Tee) mirror(slot uint32, c *conn.Conn, o *teewire.Open) {
	e.Marks = true
	users := o.Users
	o.Users = slices.Clone(users) // the tap may hide them
	o.At, o.Conn, o.Proto, o.Resume = e.Loop.Now(), uint64(e.Handle(slot)), c.Proto, c.Is(conn.FlagResume)
	switch {
	case slices.ContainsFunc(users, e.Tap.Torn):
		e.shard.Lost(teewire.KindOpen)
		c.Set(conn.FlagTorn)
	case !e.shard.Open(o):
		c.Set(conn.FlagTorn)
	default:
		e.SetSampled(c, true)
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
		case e.Tap.Torn(u):
			why = teewire.DropTorn
		case !e.Tap.Also(u):
			why = teewire.DropBuffer
		default:
			continue
		}
		e.tear(c)
		e.shard.Leave(uint64(e.Handle(slot)), why)
		return
	}
}

// tear takes a connection with a hole out of the sample until the tee ends.
func (e *Tee) tear(c *conn.Conn) {
	e.SetSampled(c, false)
	c.Set(conn.FlagTorn)
}

// tearUsers lets the connections go of users of whom a message was left out.
func (e *Tee) tearUsers() {
	if e.Now.Run == 0 {
		return
	}
	for _, u := range e.Tap.TornUsers(e.users) {
		e.users++
		for _, h := range e.Router.Sessions(u) {
			if h.Loop() != e.Loop.Index {
				continue
			}
			if c := e.At(h); c != nil && c.Is(conn.FlagSampled) {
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
	case e.Now.Run == 0:
	case c.Is(conn.FlagTorn):
		e.shard.Lost(teewire.KindIn)
	case !e.shard.In(e.Loop.Now(), uint64(e.Handle(slot)), b, known):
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
			e.shard.Leave(uint64(e.Handle(slot)), teewire.DropTorn)
		}
		return
	}
	b, err := json.Marshal(map[string]string{"type": command, "group": group})
	if err == nil {
		e.Received(slot, c, b, true)
	}
}

// Wrote mirrors what a socket took: frames are whole messages, bytes all that
// was written.
func (e *Tee) Wrote(slot uint32, c *conn.Conn, frames uint32, bytes uint64) {
	switch {
	case e.Now.Run == 0:
	case c.Is(conn.FlagTorn):
		e.shard.Lost(teewire.KindOut)
	default:
		e.out = teewire.Out{At: e.Loop.Now(), Conn: uint64(e.Handle(slot)), Frames: frames, Bytes: uint32(bytes),
			Queued: c.Queue.Count, Blocked: c.Is(conn.FlagBlocked)}
		if !e.shard.Out(&e.out) {
			e.tear(c)
		}
	}
}

// Ended mirrors the end of a connection, or of a long poll.
func (e *Tee) Ended(slot uint32, c *conn.Conn, why push.CloseReason) {
	switch {
	case e.Now.Run == 0:
	case c.Is(conn.FlagTorn):
		e.shard.Lost(teewire.KindClose)
	default:
		e.shard.Close(&teewire.Close{At: e.Loop.Now(), Conn: uint64(e.Handle(slot)), Reason: why})
	}
	e.SetSampled(c, false)
	c.Clear(conn.FlagTorn)
}

// SetSampled notes whether a connection is mirrored.
func (e *Tee) SetSampled(c *conn.Conn, in bool) {
	switch {
	case in == c.Is(conn.FlagSampled):
	case in:
		c.Set(conn.FlagSampled)
		e.Totals.Sampled++
	default:
		c.Clear(conn.FlagSampled)
		e.Totals.Sampled--
	}
}

// LoggedOut mirrors that a renewed token has logged a user out.
func (e *Tee) LoggedOut(slot uint32, c *conn.Conn, user string) {
	if c.Is(conn.FlagsTee) {
		b, _ := json.Marshal(map[string]string{"type": "logout", "user": user}) // strings
		e.Received(slot, c, b, true)
	}
}
