package protocol

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// Dialect is a foreign protocol on WebSocket, with its own path, authorization and frames. Its connections belong
// to an application, start without a user, and have no token: the dialect decides what they may do. All loops
// call its methods, which must not wait.
type Dialect interface {
	// Route claims the requests of the dialect.
	wire.Route
	// Admit decides about a claimed request.
	Admit(r *wire.Request) (Admission, *wire.HTTPError)
	// Greeting returns the first text message of a connection.
	Greeting(id ConnID) []byte
	// Name returns the word for the dialect in reports on connections.
	Name() string
	// SocketID returns the text by which the dialect's clients know a connection.
	SocketID(id ConnID) string
	// ParseSocketID undoes SocketID. It is false for any other text.
	ParseSocketID(text string) (ConnID, bool)
	// Receive handles one text message of a client.
	Receive(c Client, message []byte)
	// Translate appends the tail of a message in the dialect's form, and returns the user or group that the
	// message is for, or "" if it is for everybody. It appends nothing if the dialect cannot express the message.
	Translate(dst, tail []byte) (translated []byte, to string)
	// Protects reports whether this use of a user or group needs authorization in the dialect.
	Protects(use Use, name string) bool
}

// Use is something that a client does with a user or group. Its text is for error messages.
type Use string

// The uses. Member lists, last values, history and replay need a membership, so UseJoin covers them.
const (
	UseLogin   Use = "log in as"
	UseJoin    Use = "join"
	UsePublish Use = "publish to"
)

// Admission is the terms on which a dialect accepts a connection.
type Admission struct {
	App      string
	Deadline time.Duration // the connection is closed unless Client.Authorized is called in this time; 0: never
}

// ConnID is a push.ConnID that is never used again, even when the generation of its handle has wrapped.
type ConnID struct {
	push.ConnID
	Opened uint32 // ms of the node's clock
}

// Client is a connection as its Dialect sees it. It is valid only during the call that receives it.
type Client interface {
	ID() ConnID
	App() string
	// Send writes a text message ahead of the queued messages. In a fleet it is held back until the earlier
	// logins and binds are in force on all nodes.
	Send(text []byte)
	// Authorized lifts the Deadline of the Admission.
	Authorized()
	// Login makes the connection reachable as a user. profile is kept with the connection.
	Login(user string, profile []byte) error
	// User returns the arguments of Login; "" before it.
	User() (user string, profile []byte)
	// Execute runs a command of the type CmdBind, CmdUnbind or CmdPublish, and sends no response. A bind needs a
	// Pass. The dialect decides who may publish.
	Execute(cmd Command) *CommandError
	// CountSubscribe counts the outcome of a subscription. refusal is the fixed code of err, which is nil for a success.
	CountSubscribe(group, refusal string, err error)
	// CountCommand is like CountSubscribe, for a login or a client event.
	CountCommand(refusal string, err error)
	// Member reports whether the connection is in a group, and as which member.
	Member(group string) (member string, joined bool)
	// Close ends the connection. detail is for the list of closed connections.
	Close(why push.CloseReason, detail string)
}

// Rejected is the last event of a connection that a node or a Dialect has not admitted. Its encoding includes the
// Close frame.
type Rejected struct {
	Reason        push.CloseReason
	Code, Message string
}

func (Rejected) event() {}
