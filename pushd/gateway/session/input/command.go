package input

import (
	"errors"
	"fmt"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/instrument"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/mailbox"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/members"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/position"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/rooms"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// commands executes the commands of open connections.
type commands struct {
	conns     *conn.Records
	node      *conn.Core
	dialect   protocol.Dialect // see conn.Access
	access    *conn.Access
	uplink    conn.Uplink
	loop      *reactor.Loop
	out       *output.Writer
	members   *members.Set
	trace     *instrument.Tracing
	tee       *instrument.Tee
	rooms     *rooms.Set
	positions *position.Tracker
	responses *responses
	logins    *members.Logins
}

// handle answers one client message.
func (s *commands) handle(slot uint32, c *conn.Conn, b []byte, binary bool) {
	if binary {
		if c.Is(conn.FlagsTee) {
			s.tee.Received(slot, c, b, false)
		}
		const text = "binary messages are not supported; send JSON text"
		s.conns.CountOutcome(slot, c, pushdapi.RequestCommand, "binary", text)
		s.responses.send(slot, c, protocol.Refused{Code: "binary", Message: text})
		return
	}
	cmd, err := c.Protocol().Decode(b)
	if c.Is(conn.FlagsTee) && (err != nil || cmd.Token == "" && cmd.Type != protocol.CmdPublish) { // the broker mirrors the message
		s.tee.Received(slot, c, b, err == nil)
	}
	if err != nil {
		var bad *protocol.CommandError
		if errors.As(err, &bad) {
			s.conns.CountOutcome(slot, c, pushdapi.RequestCommand, bad.Code, bad.Message)
			s.responses.send(slot, c, protocol.Refused{Ref: cmd.Ref, Code: bad.Code, Message: bad.Message})
		}
		return
	}
	if c.Is(conn.FlagTraced) {
		s.trace.Event(slot, c, pushdapi.TraceEvent{Event: "up", Bytes: len(b), Note: cmd.Type})
	}
	var lost protocol.Lost
	code, err := s.execute(slot, c, &cmd, &lost)
	if c.State() == conn.StateOpen {
		s.count(slot, c, &cmd, code, err)
	}
	switch {
	case c.State() != conn.StateOpen:
	case err != nil && cmd.Type == protocol.CmdBind:
		s.responses.send(slot, c, protocol.Refused{Ref: cmd.Ref, Code: code, Reason: s.members.RefusalReason(slot, cmd.Group, err), Message: err.Error()})
	case err != nil:
		s.responses.send(slot, c, protocol.Refused{Ref: cmd.Ref, Code: code, Message: err.Error()})
	case cmd.Type == protocol.CmdPing:
		s.responses.send(slot, c, protocol.Pong{Ref: cmd.Ref})
	case cmd.Type == protocol.CmdLogin || cmd.Type == protocol.CmdLogout:
		s.responses.send(slot, c, protocol.OK{Ref: cmd.Ref, TTLMS: s.conns.TTLMS(c), Lost: lost})
	case cmd.Type == protocol.CmdHistory:
		// The page comes later.
	case cmd.Type == protocol.CmdAck && len(cmd.Ref) == 0:
		// An ack is itself an answer.
	case cmd.Type == protocol.CmdAck:
		s.responses.confirm(slot, c, cmd.Ref)
	default:
		s.responses.send(slot, c, protocol.OK{Ref: cmd.Ref})
	}
}

func (s *commands) count(slot uint32, c *conn.Conn, cmd *protocol.Command, code string, err error) {
	s.conns.Heard(slot, c)
	if cmd.Receipt != (protocol.Receipt{}) {
		s.conns.CountReceipt(slot, c, cmd.Receipt)
	}
	switch cmd.Type {
	case protocol.CmdBind:
		s.members.CountSubscribe(slot, c, cmd.Group, code, err)
	case protocol.CmdUp, protocol.CmdPublish, protocol.CmdLogin, protocol.CmdHistory:
		s.conns.CountResult(slot, c, pushdapi.RequestCommand, code, err)
	case protocol.CmdAck:
		s.conns.Acked(slot, c)
		if err != nil {
			s.conns.CountResult(slot, c, pushdapi.RequestCommand, code, err)
		}
	}
}

func (s *commands) execute(slot uint32, c *conn.Conn, cmd *protocol.Command, lost *protocol.Lost) (code string, err error) {
	if c.Is(conn.FlagGuest) && (cmd.Type == protocol.CmdLogin || cmd.Type == protocol.CmdUp) {
		return "forbidden", errors.New("guests may only read public groups: open a new connection with a token")
	}
	if c.Is(conn.FlagCheckUser) && cmd.Type != protocol.CmdPing && cmd.Type != protocol.CmdAck {
		return "forbidden", errors.New("the user of a check can only receive its own messages: connect as another user")
	}
	switch cmd.Type {
	case protocol.CmdBind:
		return s.bind(slot, c, cmd)
	case protocol.CmdPublish:
		return s.members.Publish(slot, c, cmd)
	case protocol.CmdHistory:
		return s.members.History(slot, c, cmd)
	case protocol.CmdReport:
		return "bad_field", s.report(slot, c, cmd)
	case protocol.CmdUnbind:
		return "group", s.members.Release(slot, c, cmd.Group)
	case protocol.CmdLogin:
		*lost, err = s.logins.Login(slot, c, cmd)
		if refused, ok := errors.AsType[*auth.Error](err); ok && refused.Code == auth.CodeKeys {
			return string(refused.Code), err
		}
		return "login", err
	case protocol.CmdLogout:
		*lost, err = s.logins.Logout(slot, c, cmd.User)
		return "login", err
	case protocol.CmdAck:
		if cmd.Pos != "" {
			return s.ackPosition(slot, c, cmd)
		}
		s.positions.Stored().Acks().Ack(slot, cmd.Seq)
	case protocol.CmdUp:
		if s.uplink.Available == nil || !s.uplink.Available() {
			s.conns.Totals.UplinkNo++
			return "no_uplink", errors.New("no back end is configured for client messages on this node")
		}
		return s.up(slot, c, cmd)
	}
	return "", nil
}

func (s *commands) bind(slot uint32, c *conn.Conn, cmd *protocol.Command) (code string, err error) {
	code, err = s.members.Join(slot, c, cmd)
	if err != nil {
		return code, err
	}
	if cmd.Resume {
		s.positions.Logs().Subscribe(slot, c, wire.Subscription{Group: cmd.Group}, "")
	}
	if cmd.Token != "" && c.Is(conn.FlagsTee) { // the command itself was not mirrored
		s.tee.Moved(slot, c, "bind", cmd.Group)
	}
	s.positions.Announce(slot, nil, []string{cmd.Group})
	return "", nil
}

// report counts a failure of the client. Only a login with a credential vouches for it.
func (s *commands) report(slot uint32, c *conn.Conn, cmd *protocol.Command) error {
	report, _, err := wire.ParseReport(cmd.Data)
	if err != nil {
		return err
	}
	user := ""
	if s.access.Verifier != nil && !c.Is(conn.FlagGuest) {
		user = s.node.Router.First(s.conns.Handle(slot), c.Users)
	}
	report.Client = s.conns.Client(slot).Name
	s.conns.CountReport(user, report)
	if user != "" && report.Stage == pushdapi.StageHandler {
		s.conns.HandlerFailed(slot, c, report.Reason)
	}
	return nil
}

// up passes data on for the user that the command names, or the first login.
func (s *commands) up(slot uint32, c *conn.Conn, cmd *protocol.Command) (code string, err error) {
	h := s.conns.Handle(slot)
	users := s.node.Router.Users(h, c.Users)
	slices.Reverse(users)
	if at := slices.Index(users, cmd.User); at > 0 {
		users[0], users[at] = users[at], users[0]
	} else if at < 0 && cmd.User != "" {
		return "login", fmt.Errorf("user %q is not logged in on this connection", cmd.User)
	}
	if len(users) > 0 {
		a := s.node.Apps.Of(users[0])
		users = slices.DeleteFunc(users, func(u string) bool { return s.node.Apps.Of(u) != a }) // no business of its back end
		if a != nil {
			if !a.Up.Open(s.loop.Now()) {
				return "busy", fmt.Errorf("clients of this application are sending faster than %s allows: try again later", a.Up.Max.Name())
			}
			a.Up.Take()
		}
	}
	return s.uplink.Send(users, h.String(), cmd.Data, cmd.Ref)
}

func (s *commands) ackPosition(slot uint32, c *conn.Conn, cmd *protocol.Command) (code string, err error) {
	err = s.positions.Stored().Acks().AckPos(slot, c, cmd.Pos)
	switch {
	case !errors.Is(err, mailbox.ErrAckAhead):
		return "bad_field", err
	case len(cmd.Ref) == 0: // the client has asked for no confirmation
		return "", nil
	}
	return "busy", err
}
