// Package conn holds the records of a loop's connections, and what all loops of a node share. The other
// parts of a session work on these records. Only the loop's goroutine may use them, apart from the
// statistics columns.
package conn

import (
	"math"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/builtin"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// State is where a connection stands.
type State uint8

// The states, in the order a connection goes through them.
const (
	StateFree      State = iota
	StateProxy           // waiting for a PROXY header
	StateHandshake       // waiting for a request
	StateOpen            // receiving messages
	StateClosing         // goodbye said or due; nothing new is offered
)

var stateNames = [...]string{"free", "proxy", "handshake", "open", "closing"}

func (s State) String() string { return stateNames[s] }

// Flag is a set of the flags below.
type Flag uint16

const (
	FlagBlocked  Flag = 1 << iota // the socket takes no more; EPOLLOUT will tell
	FlagDirty                     // in Records.Dirty
	FlagResume                    // frames carry positions
	FlagTraced                    // somebody watches this user
	FlagShut                      // our side of the socket is shut
	FlagClosed                    // the close frame is written or queued: nothing may follow
	FlagKeep                      // poll: the connection may ask again, or waits to do so
	FlagAnswer                    // poll: end the response with this flush
	flagPeer6                     // peer address is in a block
	FlagReadMore                  // input left for the next turn
	FlagExpires                   // expires is set
	FlagDead                      // the socket is lost: closed at the end of the turn
	FlagHeld                      // what is queued waits for more
	FlagSampled                   // mirrored by a tee
	FlagTorn                      // was, and has a hole
	FlagTextPing                  // pings are told in a control frame too
)

// Conn is everything a connection is, 144 bytes without pointers. Only the
// owning loop writes it. Statistics columns hold the rest: backlog, drops,
// round-trip time, last sign of life (24 bytes), and windows once it had a
// message (84 bytes).
type Conn struct {
	FD     int32
	Gen    uint16
	Flags  Flag
	State  State
	Proto  push.Proto
	Why    push.CloseReason // when closing
	Beats  uint8            // pings unanswered
	Queue  queue.Q
	WS     ws.Decoder
	Users  router.Link
	Groups router.GLink
	In     slab.Ref // input not decodable yet
	Msg    slab.Ref // client message under way
	Ctl    slab.Ref // control frames that wait
	InLen  uint16
	CtlLen uint16
	CtlOff uint16
	Port   uint16
	MsgLen uint32

	Opened    uint32  // ms clock
	Expires   uint32  // s of the clock, when its earliest token ends
	ReadAt    uint32  // ms clock of the last read-rate refill
	ReadLeft  uint16  // messages the client may send now
	Answer    uint16  // how long the last pong took, in answerUnit
	Peer      [4]byte // IPv4, or a slab.Ref to 16 bytes
	Delivered uint32
	Received  uint32
	BytesOut  uint64
	Pos       uint32 // position of the message offered last, with FlagResume
	Asked     uint32 // ms clock of the first ping without a pong, or when the token began to wait for keys; 0 none
}

// AnswerUnit is the unit of Conn.Answer, in ms.
const AnswerUnit = 100

// Is reports whether any of the flags is set.
func (c *Conn) Is(f Flag) bool { return c.Flags&f != 0 }

// Set sets flags.
func (c *Conn) Set(f Flag) { c.Flags |= f }

// Clear clears flags.
func (c *Conn) Clear(f Flag) { c.Flags &^= f }

func (c *Conn) peerRef() slab.Ref {
	return slab.Ref(c.Peer[0]) | slab.Ref(c.Peer[1])<<8 | slab.Ref(c.Peer[2])<<16 | slab.Ref(c.Peer[3])<<24
}

// SetExpiry ends the connection at a deadline.
func (c *Conn) SetExpiry(deadline uint32) {
	c.Set(FlagExpires)
	c.Expires = deadline
}

// Expiry returns the deadline of the earliest token, or Never.
func (c *Conn) Expiry() uint32 {
	if !c.Is(FlagExpires) {
		return Never
	}
	return c.Expires
}

// protocols and dialect are constant.
var protocols, dialect = builtin.Protocols()

// Protocol returns what a connection speaks. It has no traits and no codec during the handshake.
func (c *Conn) Protocol() *protocol.Protocol {
	if c.Queue.Dialect {
		return &dialect
	}
	return &protocols[c.Proto]
}

// Unfinished tells that a connection has not sent its request yet.
func (c *Conn) Unfinished() bool { return c.State == StateHandshake || c.State == StateProxy }

// FlagsTee are those of connections that a tee concerns: one test of them is
// all that a hook costs the others.
const FlagsTee = FlagSampled | FlagTorn

// LateBy is how long ago, in ms, what the client reads now was written: the
// time of its last answer, or that since the first ping without one.
func (c *Conn) LateBy(nowMS uint32) uint32 {
	late := uint32(c.Answer) * AnswerUnit
	if c.Asked != 0 && !c.Unfinished() {
		late = max(late, nowMS-c.Asked)
	}
	return late
}

// Never is the expiry of a token that does not expire.
const Never = math.MaxUint32
