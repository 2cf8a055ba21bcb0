// Package protocol is the boundary between a session and the language that its client speaks. A session
// handles typed commands and events, and asks for traits instead of the protocol's name. Each protocol
// is one package below this one.
//
// The connections of a [Dialect] are ordinary WebSocket sessions without a token. The first time that a loop delivers
// a message to such a connection, it translates the message into the dialect's format. The queues of all connections
// that use the dialect share this translated message. Writing, limits and upgrades therefore use the same code for
// all protocols.
package protocol

import (
	"encoding/json"

	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// Protocol is one protocol on one transport. It has no state.
type Protocol struct {
	Traits
	// Codec writes the response head, data frames, heartbeats and the goodbye.
	wire.Codec
	// Encode appends an event as a whole frame.
	Encode func(dst []byte, e Event) []byte
	// Decode reads a message of a Duplex client. The error is a *CommandError; the command then still
	// has its Ref if that was readable.
	Decode func(message []byte) (Command, error)
}

// Traits are the differences between protocols that matter to a session.
type Traits struct {
	// Duplex: the client sends WebSocket frames, so it can give commands and must answer heartbeats.
	Duplex bool
	// Polled: the response ends with the first delivery, and the client asks again.
	Polled bool
	// LiveOnly: the client cannot acknowledge, so it gets a stored message only if it is connected at that time.
	LiveOnly bool
}

// Silent reports whether the client neither answers nor asks again, so that only the kernel can find it dead.
func (t Traits) Silent() bool { return !t.Duplex && !t.Polled }

// The types of commands.
const (
	CmdBind    = "bind"
	CmdUnbind  = "unbind"
	CmdLogin   = "login"
	CmdLogout  = "logout"
	CmdAck     = "ack"
	CmdUp      = "up"
	CmdPing    = "ping"
	CmdPublish = "publish"
	CmdHistory = "history"
	CmdReport  = "report"
)

// Command is one client message. Ref and Data are parts of the message's bytes: copy them to keep them.
type Command struct {
	Type   string
	Ref    json.RawMessage // echoed in the response; nil: none
	Group  string          // bind, unbind, publish
	Resume bool            // bind: the client wants the group's positions; history: the client wants only its missed messages
	User   string          // login, logout, up
	Token  string          // login; for bind, a subscription token
	Seq    uint32          // ack
	Pos    string          // ack, in place of Seq
	Data   json.RawMessage // up, publish: any JSON; report: the whole command

	Members bool   // bind: the client wants the member list
	Last    bool   // bind: the client wants the last value, or word that there is none
	Pass    *Pass  // bind: the protocol has authorized the join
	Public  bool   // bind: the protocol allows the join to anybody
	Event   string // publish
	Echo    bool   // publish: the sender gets the message too

	Page store.Page // history

	Receipt Receipt // ack, ping
}

// Receipt says how a client's application has handled its messages since the last receipt. The times count from the
// arrival of each message at the client. The zero value stands for no receipt.
type Receipt struct {
	Messages  uint32 // that were finished
	TotalMS   uint32 // of those messages together
	LongestMS uint32 // of those, and of the messages that are not finished yet
}

// Pass allows a connection to join one group, whatever its tokens say.
type Pass struct {
	Member  string // counts in a presence group instead of the connection's users, unless it is empty
	Info    string // JSON of at most message.InfoMax bytes, or empty
	Publish bool
	User    string // the membership ends when this user logs out; may be empty
	Issued  int64  // see auth.Credential
	Key     uint64 // likewise
}

// CommandError refuses a command.
type CommandError struct {
	Code    string // one stable word
	Message string // says what to send
}

func (e *CommandError) Error() string { return e.Message }
