// Package conn keeps the identity and life cycle of a loop's connections, and the resources that all parts of a
// session use. A part keeps its own per-connection state in a private column; see NewColumn.
package conn

import (
	"sync/atomic"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/builtin"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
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

// Flag is a set of facts about a connection that the hot path tests at once.
type Flag uint32

// The flags.
const (
	FlagBlocked       Flag = 1 << iota // the socket is full until the next EPOLLOUT
	FlagResume                         // frames carry positions
	FlagAllPositions                   // broadcasts and all groups have positions; see wire.Request.GroupPositions
	FlagTraced                         // an operator traces one of the users
	FlagShut                           // the node has shut down its half of the socket
	FlagClosed                         // the close frame is written or queued, so no frame may follow
	FlagKeep                           // the client may send another poll on this socket
	FlagAnswer                         // the next flush ends the response to a poll
	FlagReadMore                       // input is left for the next loop iteration
	FlagDead                           // the socket is unusable, and is closed at the end of the loop iteration
	FlagHeld                           // queued messages wait for write.coalesce_delay
	FlagSampled                        // a tee mirrors the connection
	FlagTorn                           // the tee has lost a record of the connection
	FlagTextPing                       // each ping is also sent as a text frame
	FlagDeflate                        // permessage-deflate was negotiated
	FlagOffersDeflate                  // the client has offered it; a shadow may accept an offer that this node declined
	FlagFresh                          // the session has begun in this process, and continues no earlier session
	FlagGuest                          // the client has no user, and may only read public groups
	FlagBackEnd                        // the last request was for the API; see Counts.BackEnds
	FlagRelayed                        // package relay has the current request
	FlagListenerCheck                  // a node is checking the listener; see OpenCheck
	FlagCheckUser                      // the client is pushctl check, which reaches only its own user
	FlagNoTries                        // reads from the store do not count towards inbox.tries_max
	FlagMissed                         // the client has had a gap, so its last values may be out of date
	flagDirty                          // the slot is in Records.dirty
	flagPeer6                          // peer refers to an IPv6 address
	flagExpires                        // expires is valid
	flagUnserved                       // the slot is in Records.unserved
	flagPaced                          // its messages have waited for broadcast.rate_max since it became unserved
	flagCounted                        // the connection is in the census of users
	flagSilent                         // the client has stopped answering; see Records.Overdue
	FlagPinged                         // the heartbeat has pinged the silent client in the current interval
)

// Conn is the state of a connection that all parts need. It has 76 bytes and no pointers. Only its loop writes it.
//
//handover:state
type Conn struct {
	fd    int32      `handover:"via Socket"`
	flags Flag       `handover:"via Flags"`
	gen   uint16     `handover:"2"`
	port  uint16     `handover:"8"`
	state State      `handover:"via State"`
	proto push.Proto `handover:"via Proto"`

	Why    push.CloseReason `handover:"via Why"`    // set once the node has decided to close the connection
	Queue  queue.Q          `handover:"via Queue"`  // for the methods of queue.Set
	Users  router.Link      `handover:"via Users"`  // for the methods of router.Router; only package members changes it
	Groups router.GLink     `handover:"via Groups"` // for the methods of router.Members; only package members changes it

	opened  uint32  `handover:"9"`        // ms clock
	expires uint32  `handover:"13"`       // seconds of the clock at which the earliest token expires
	peer    [4]byte `handover:"via Peer"` // an IPv4 address, or a slab.Ref to 16 bytes
}

// FD returns the socket.
func (c *Conn) FD() int { return int(c.fd) }

// Gen returns the generation, which distinguishes the sessions that have used a slot.
func (c *Conn) Gen() uint16 { return c.gen }

// State returns the stage of the life cycle.
func (c *Conn) State() State { return c.state }

// Proto returns the transport, or push.ProtoNone during the handshake.
func (c *Conn) Proto() push.Proto { return c.proto }

// Opened returns the ms clock at which the socket was accepted or last reused. Any goroutine may call it.
func (c *Conn) Opened() uint32 { return atomic.LoadUint32(&c.opened) }

// Receiving reports whether a connection can take messages.
func (c *Conn) Receiving() bool { return c.state == StateOpen && !c.Is(FlagDead) }

// Is reports whether any of the flags is set.
func (c *Conn) Is(f Flag) bool { return c.flags&f != 0 }

// Set sets flags.
func (c *Conn) Set(f Flag) { c.flags |= f }

// Clear clears flags.
func (c *Conn) Clear(f Flag) { c.flags &^= f }

// protocols and dialect are constant.
var protocols, dialect = builtin.Protocols()

// Protocol returns what a connection speaks. It has no traits and no codec during the handshake.
func (c *Conn) Protocol() *protocol.Protocol {
	if c.Queue.Dialect {
		return &dialect
	}
	return &protocols[c.proto]
}

// Unfinished tells that a connection has not sent its request yet.
func (c *Conn) Unfinished() bool {
	return c.state == StateHandshake && !c.Is(FlagRelayed) || c.state == StateProxy
}

// FlagsTee are those of connections that a tee concerns: one test of them is
// all that a hook costs the others.
const FlagsTee = FlagSampled | FlagTorn
