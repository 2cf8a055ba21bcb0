package users

import (
	"context"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushctl/swarm"
)

// Gateway is the protocol of the servers under test. Its methods must be safe for concurrent use with different sessions.
type Gateway interface {
	// Nodes is the number of servers. They are numbered from 0.
	Nodes() int
	// Ready reports whether a load balancer would send clients to a node.
	Ready(ctx context.Context, node int) bool
	// Publish returns nil if the node has accepted all messages. A failed batch is repeated with the same IDs.
	Publish(ctx context.Context, node int, batch []Message) error

	// Token signs the token of a user.
	Token(user string, groups []string) (string, error)
	// Login returns the request with which a session connects or resumes, and the frame that it then sends, if any.
	Login(node int, s *Session) (r swarm.Request, first []byte)
	// Read interprets a frame, and updates the session's positions.
	Read(s *Session, frame []byte) Event
	// Ack returns the frame that acknowledges a session's stored messages.
	Ack(s *Session) []byte
}

// Message is one message to a user or a group.
type Message struct {
	User, Group string
	ID          string
	Stored      bool
	Data        []byte // a JSON object that decodes as Payload
}

// Payload is what a client needs of a message's data.
type Payload struct {
	Number uint32 `json:"n"` // from 1
}

// Session is what a client keeps between its connections.
type Session struct {
	Proto     push.Proto
	Token     string
	Position  string
	Positions []GroupPosition
}

// GroupPosition is the newest position in a group.
type GroupPosition struct{ Group, Position string }

// SetPosition records the position of a group.
func (s *Session) SetPosition(group, position string) {
	for i := range s.Positions {
		if s.Positions[i].Group == group {
			s.Positions[i].Position = position
			return
		}
	}
	s.Positions = append(s.Positions, GroupPosition{group, position})
}

// Event is the meaning of a frame.
type Event struct {
	LoggedIn bool
	Refusal  string        // why the server will not serve the login
	Retry    time.Duration // when to return after this refusal, or after this connection breaks; 0 is no advice
	Gap      bool          // the server says that messages may be missing
	Messages []Payload
	Reply    []byte // a frame to send
}
