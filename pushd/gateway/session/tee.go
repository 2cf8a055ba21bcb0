package session

import (
	"encoding/json"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/internal/teewire"
	"github.com/pushfleet/pushfleet/pushd/observe/tap"
)

// flagsTee are those of connections that a tee concerns: one test of them is
// all that a hook costs the others.
const flagsTee = flagSampled | flagTorn

// tee is what a loop knows of the tee that mirrors its connections. Owned by
// the loop.
type tee struct {
	*records
	members *membership

	shard  *tap.Shard
	gen    uint64    // of the tap, when it was looked at last
	now    tap.State // adopted; Run is 0 while nothing is mirrored
	marks  bool      // connections may have flagsTee
	walk   teeWalk
	cursor uint32
	due    int64 // ns clock until which the walk rests
	users  int   // torn ones that were heard of
	out    teewire.Out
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
	// joinRest is how long joining waits for room.
	joinRest = 10 * time.Millisecond
)

// note looks, at each tick, whether the tap has changed.
func (e *tee) note() {
	if e.Tap == nil {
		return
	}
	gen := e.Tap.Gen()
	if gen == e.gen {
		return
	}
	e.gen = gen
	switch st := e.Tap.State(); {
	case e.walk == walkClear: // it takes up at its end what is mirrored then
	case st.Run != e.now.Run:
		e.now = tap.State{}
		e.walk, e.cursor = walkClear, 1
	case st.Sample != e.now.Sample:
		e.now = st
		e.choose()
	}
	e.tearUsers()
}

// choose begins to hold all connections against the sample.
func (e *tee) choose() {
	e.walk, e.cursor, e.due = walkChoose, 1, 0
	e.shard.Joining(true)
}

// step gives a walk under way one slice; busy asks for a further turn.
func (e *tee) step() (busy bool) {
	switch e.walk {
	case walkClear:
		e.stepClear()
		return true
	case walkChoose:
		return e.stepChoose()
	}
	return false
}

func (e *tee) stepClear() {
	for n := 0; e.marks && n < clearSlice && e.cursor < e.slots.High(); n++ {
		c := &e.conns[e.cursor]
		e.setSampled(c, false)
		c.clear(flagTorn)
		e.cursor++
	}
	if e.marks && e.cursor < e.slots.High() {
		return
	}
	e.walk, e.marks = walkNone, false
	if st := e.Tap.State(); st.Run != 0 {
		e.now, e.users = st, 0
		e.shard.Adopt(st.Run)
		e.choose()
	}
}

// stepChoose works in a share of tap.cpu_percent_max and of the buffers: who
// was mirrored before loses nothing by those who join.
func (e *tee) stepChoose() (busy bool) {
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
	for n := 0; n < chooseSlice && joined < joinSlice && e.cursor < e.slots.High(); n++ {
		if c := &e.conns[e.cursor]; c.state == StateOpen && !c.is(flagTorn) && e.chosen(e.cursor, c) {
			joined++
		}
		e.cursor++
	}
	end := e.Clock.Now()
	e.shard.Spent(end - start)
	if e.cursor >= e.slots.High() {
		e.walk = walkNone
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
func (e *tee) chosen(slot uint32, c *Conn) bool {
	users := e.Router.Users(e.handle(slot), c.users)
	slices.Reverse(users) // the first login decides
	in := len(users) > 0 && tap.In(users[0], e.now.Sample)
	switch {
	case in == c.is(flagSampled) || in && c.protocol().Polled:
		return false
	case !in:
		e.setSampled(c, false)
		e.shard.Leave(uint64(e.handle(slot)), e.now.Why)
		return false
	}
	o := &teewire.Open{Users: users, Joined: true, Blocked: c.is(flagBlocked), Queued: c.queue.Count,
		Age: time.Duration(e.nowMS-c.opened) * time.Millisecond, RTT: time.Duration(atomic.LoadUint32(&e.Cols.RTT[slot])) * time.Microsecond}
	for _, g := range e.members.groups.Groups(c.groups) {
		o.Groups = append(o.Groups, e.Router.GroupName(g))
	}
	e.mirror(slot, c, o)
	return true
}

// sample mirrors a connection that opens, if its first user is in the sample.
func (e *tee) sample(slot uint32, c *Conn, users, groups []string, poll time.Duration) {
	if e.now.Run == 0 || !tap.In(users[0], e.now.Sample) {
		return
	}
	e.mirror(slot, c, &teewire.Open{Users: users, Groups: slices.Clone(groups), Poll: poll})
}

func (e *tee) mirror(slot uint32, c *Conn, o *teewire.Open) {
	e.marks = true
	users := o.Users
	o.Users = slices.Clone(users) // the tap may hide them
	o.At, o.Conn, o.Proto, o.Resume = e.Loop.Now(), uint64(e.handle(slot)), c.proto, c.is(flagResume)
	switch {
	case slices.ContainsFunc(users, e.Tap.Torn):
		e.shard.Lost(teewire.KindOpen)
		c.set(flagTorn)
	case !e.shard.Open(o):
		c.set(flagTorn)
	default:
		e.setSampled(c, true)
		e.also(slot, c, users)
	}
}

// also mirrors the messages of all users of a connection in the sample, of
// which the first has decided. A user who is torn has none any more.
func (e *tee) also(slot uint32, c *Conn, users []string) {
	if !c.is(flagSampled) {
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
		e.shard.Leave(uint64(e.handle(slot)), why)
		return
	}
}

// tear takes a connection with a hole out of the sample until the tee ends.
func (e *tee) tear(c *Conn) {
	e.setSampled(c, false)
	c.set(flagTorn)
}

// tearUsers lets the connections go of users of whom a message was left out.
func (e *tee) tearUsers() {
	if e.now.Run == 0 {
		return
	}
	for _, u := range e.Tap.TornUsers(e.users) {
		e.users++
		for _, h := range e.Router.Sessions(u) {
			if h.Loop() != e.Loop.Index {
				continue
			}
			if c := e.at(h); c != nil && c.is(flagSampled) {
				e.tear(c)
				e.shard.Leave(uint64(h), teewire.DropTorn)
			}
		}
	}
}

// received mirrors a client's command. known says that it was understood. A login
// by token is mirrored by login.
func (e *tee) received(slot uint32, c *Conn, b []byte, known bool) {
	switch {
	case e.now.Run == 0:
	case c.is(flagTorn):
		e.shard.Lost(teewire.KindIn)
	case !e.shard.In(e.Loop.Now(), uint64(e.handle(slot)), b, known):
		e.tear(c)
	}
}

// login mirrors a login by token as one of the users that the token names.
// A token that was refused is not mirrored: nobody else could refuse it.
func (e *tee) login(slot uint32, c *Conn, ref json.RawMessage, users []string) {
	for _, u := range users {
		b, err := json.Marshal(struct {
			Type string          `json:"type"`
			User string          `json:"user"`
			Ref  json.RawMessage `json:"ref,omitempty"`
		}{"login", u, ref})
		if err == nil {
			e.received(slot, c, b, true)
		}
		ref = nil // one answer
	}
}

// moved mirrors that a back end has changed a connection's groups. Only a WebSocket
// could do that by itself; others leave the sample.
func (e *tee) moved(slot uint32, c *Conn, command, group string) {
	if !c.protocol().Duplex {
		if c.is(flagSampled) {
			e.tear(c)
			e.shard.Leave(uint64(e.handle(slot)), teewire.DropTorn)
		}
		return
	}
	b, err := json.Marshal(map[string]string{"type": command, "group": group})
	if err == nil {
		e.received(slot, c, b, true)
	}
}

// wrote mirrors what a socket took: frames are whole messages, bytes all that
// was written.
func (e *tee) wrote(slot uint32, c *Conn, frames uint32, bytes uint64) {
	switch {
	case e.now.Run == 0:
	case c.is(flagTorn):
		e.shard.Lost(teewire.KindOut)
	default:
		e.out = teewire.Out{At: e.Loop.Now(), Conn: uint64(e.handle(slot)), Frames: frames, Bytes: uint32(bytes),
			Queued: c.queue.Count, Blocked: c.is(flagBlocked)}
		if !e.shard.Out(&e.out) {
			e.tear(c)
		}
	}
}

// closed mirrors the end of a connection, or of a long poll.
func (e *tee) closed(slot uint32, c *Conn, why push.CloseReason) {
	switch {
	case e.now.Run == 0:
	case c.is(flagTorn):
		e.shard.Lost(teewire.KindClose)
	default:
		e.shard.Close(&teewire.Close{At: e.Loop.Now(), Conn: uint64(e.handle(slot)), Reason: why})
	}
	e.setSampled(c, false)
	c.clear(flagTorn)
}

// setSampled notes whether a connection is mirrored.
func (e *tee) setSampled(c *Conn, in bool) {
	switch {
	case in == c.is(flagSampled):
	case in:
		c.set(flagSampled)
		e.totals.Sampled++
	default:
		c.clear(flagSampled)
		e.totals.Sampled--
	}
}
