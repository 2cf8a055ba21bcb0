package session

import (
	"errors"
	"fmt"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// commands is what clients ask for while they are connected.
type commands struct {
	*records
	out     *output
	members *membership
	trace   *tracing
	tee     *tee
	mail    *mail
}

// obey answers one client message.
func (s *commands) obey(slot uint32, c *Conn, b []byte) {
	if c.ws.Binary() {
		if c.is(flagsTee) {
			s.tee.received(slot, c, b, false)
		}
		s.out.error(slot, c, nil, "binary", "binary messages are not supported; send JSON text")
		return
	}
	cmd, err := c.protocol().Decode(b)
	if c.is(flagsTee) && (err != nil || cmd.Token == "") {
		s.tee.received(slot, c, b, err == nil)
	}
	if err != nil {
		var bad *protocol.CommandError
		if errors.As(err, &bad) {
			s.out.error(slot, c, cmd.Ref, bad.Code, bad.Message)
		}
		return
	}
	if c.is(flagTraced) {
		s.trace.event(slot, c, pushdapi.TraceEvent{Event: "up", Bytes: len(b), Note: cmd.Type})
	}
	var lost protocol.Lost
	code, err := s.execute(slot, c, &cmd, &lost)
	switch {
	case c.state != StateOpen:
	case err != nil:
		s.out.error(slot, c, cmd.Ref, code, err.Error())
	case cmd.Type == protocol.CmdPing:
		s.out.event(slot, c, protocol.Pong{Ref: cmd.Ref})
	case cmd.Type == protocol.CmdLogin || cmd.Type == protocol.CmdLogout:
		s.out.event(slot, c, protocol.OK{Ref: cmd.Ref, TTLMS: s.ttlMS(c), Lost: lost})
	case cmd.Type == protocol.CmdAck && len(cmd.Ref) == 0:
		// An ack is itself an answer.
	default:
		s.out.event(slot, c, protocol.OK{Ref: cmd.Ref})
	}
}

func (s *commands) execute(slot uint32, c *Conn, cmd *protocol.Command, lost *protocol.Lost) (code string, err error) {
	switch cmd.Type {
	case protocol.CmdBind:
		if !s.members.mayBind(slot, c, cmd.Group) {
			return "forbidden", fmt.Errorf("the token of this connection does not allow group %q: its binds claim must include the group", cmd.Group)
		}
		defer s.out.announce(slot, nil, []string{cmd.Group})
		if err = s.members.bind(slot, c, cmd.Group, router.ByClient); err == nil && cmd.Resume {
			s.members.replays.subscribe(slot, c, wire.Subscription{Group: cmd.Group}, "")
		}
		return "group", err
	case protocol.CmdUnbind:
		return "group", s.members.unbind(slot, c, cmd.Group)
	case protocol.CmdLogin:
		*lost, err = s.login(slot, c, cmd)
		if refused, ok := errors.AsType[*auth.Error](err); ok && refused.Code == auth.CodeKeys {
			return string(refused.Code), err
		}
		return "login", err
	case protocol.CmdLogout:
		*lost, err = s.logout(slot, c, cmd.User)
		return "login", err
	case protocol.CmdAck:
		if cmd.Pos != "" {
			return "bad_field", s.mail.ackPos(slot, c, cmd.Pos)
		}
		s.mail.ack(slot, c, cmd.Seq)
	case protocol.CmdUp:
		if s.Uplink == nil {
			s.totals.UplinkNone++
			return "no_uplink", errors.New("this node has no back end for uplink data")
		}
		return s.up(slot, c, cmd)
	}
	return "", nil
}
