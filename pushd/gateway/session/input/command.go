package input

import (
	"errors"
	"fmt"
	"slices"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/instrument"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/mailbox"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/members"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
)

// Commands is what clients ask for while they are connected.
type Commands struct {
	*conn.Records
	out     *output.Writer
	members *members.Set
	trace   *instrument.Tracing
	tee     *instrument.Tee
	mail    *mailbox.Set
	logins  *members.Logins
}

// NewCommands returns the handler of client commands for a loop.
func NewCommands(r *conn.Records, out *output.Writer, set *members.Set, trace *instrument.Tracing, mirror *instrument.Tee, stored *mailbox.Set) *Commands {
	return &Commands{r, out, set, trace, mirror, stored, members.NewLogins(set, out, trace, mirror)}
}

// obey answers one client message.
func (s *Commands) obey(slot uint32, c *conn.Conn, b []byte) {
	if c.WS.Binary() {
		if c.Is(conn.FlagsTee) {
			s.tee.Received(slot, c, b, false)
		}
		s.out.Event(slot, c, protocol.Refused{Code: "binary", Message: "binary messages are not supported; send JSON text"})
		return
	}
	cmd, err := c.Protocol().Decode(b)
	if c.Is(conn.FlagsTee) && (err != nil || cmd.Token == "" && cmd.Type != protocol.CmdPublish) { // the broker mirrors the message
		s.tee.Received(slot, c, b, err == nil)
	}
	if err != nil {
		var bad *protocol.CommandError
		if errors.As(err, &bad) {
			s.out.Event(slot, c, protocol.Refused{Ref: cmd.Ref, Code: bad.Code, Message: bad.Message})
		}
		return
	}
	if c.Is(conn.FlagTraced) {
		s.trace.Event(slot, c, pushdapi.TraceEvent{Event: "up", Bytes: len(b), Note: cmd.Type})
	}
	var lost protocol.Lost
	code, err := s.execute(slot, c, &cmd, &lost)
	switch {
	case c.State != conn.StateOpen:
	case err != nil:
		s.out.Event(slot, c, protocol.Refused{Ref: cmd.Ref, Code: code, Message: err.Error()})
	case cmd.Type == protocol.CmdPing:
		s.out.Event(slot, c, protocol.Pong{Ref: cmd.Ref})
	case cmd.Type == protocol.CmdLogin || cmd.Type == protocol.CmdLogout:
		s.out.Event(slot, c, protocol.OK{Ref: cmd.Ref, TTLMS: s.TTLMS(c), Lost: lost})
	case cmd.Type == protocol.CmdHistory:
		// The page comes later.
	case cmd.Type == protocol.CmdAck && len(cmd.Ref) == 0:
		// An ack is itself an answer.
	default:
		s.out.Event(slot, c, protocol.OK{Ref: cmd.Ref})
	}
}

func (s *Commands) execute(slot uint32, c *conn.Conn, cmd *protocol.Command, lost *protocol.Lost) (code string, err error) {
	switch cmd.Type {
	case protocol.CmdBind:
		return s.bind(slot, c, cmd)
	case protocol.CmdPublish:
		return s.members.Publish(slot, c, cmd)
	case protocol.CmdHistory:
		if !s.members.In(c, cmd.Group) {
			return "forbidden", fmt.Errorf("this connection is not in group %q: join it before asking for its history", cmd.Group)
		}
		return s.members.Rooms.History(slot, cmd)
	case protocol.CmdUnbind:
		return "group", s.members.Unbind(slot, c, cmd.Group)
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
			return "bad_field", s.mail.AckPos(slot, c, cmd.Pos)
		}
		s.mail.Ack(slot, c, cmd.Seq)
	case protocol.CmdUp:
		if s.Uplink == nil || s.HasUplink != nil && !s.HasUplink() {
			s.Totals.UplinkNone++
			return "no_uplink", errors.New("no back end is configured for client messages on this node")
		}
		return s.up(slot, c, cmd)
	}
	return "", nil
}

func (s *Commands) bind(slot uint32, c *conn.Conn, cmd *protocol.Command) (code string, err error) {
	if code, err = s.members.Join(slot, c, cmd); err != nil {
		return code, err
	}
	if cmd.Resume {
		s.members.Subscribe(slot, c, cmd.Group)
	}
	if cmd.Token != "" && c.Is(conn.FlagsTee) { // the command itself was not mirrored
		s.tee.Moved(slot, c, "bind", cmd.Group)
	}
	s.out.Announce(slot, nil, []string{cmd.Group})
	return "", nil
}

// up passes data on for the user that the command names, or the first login.
func (s *Commands) up(slot uint32, c *conn.Conn, cmd *protocol.Command) (code string, err error) {
	h := s.Handle(slot)
	users := s.Router.Users(h, c.Users)
	slices.Reverse(users)
	if at := slices.Index(users, cmd.User); at > 0 {
		users[0], users[at] = users[at], users[0]
	} else if at < 0 && cmd.User != "" {
		return "login", fmt.Errorf("user %q is not logged in on this connection", cmd.User)
	}
	if len(users) > 0 {
		a := s.Apps.Of(users[0])
		users = slices.DeleteFunc(users, func(u string) bool { return s.Apps.Of(u) != a }) // no business of its back end
		if a != nil {
			if !a.Up.Open(s.Loop.Now()) {
				return "busy", fmt.Errorf("clients of this application are sending faster than %s allows: try again later", a.Up.Max.Name())
			}
			a.Up.Take()
		}
	}
	return s.Uplink(users, h.String(), cmd.Data, cmd.Ref)
}
