package session

import (
	"errors"
	"fmt"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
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
	cmd, err := wire.ParseCommand(b)
	if c.is(flagsTee) && (err != nil || cmd.Token == "") {
		s.tee.received(slot, c, b, err == nil)
	}
	if err != nil {
		var bad *wire.CommandError
		if errors.As(err, &bad) {
			s.out.error(slot, c, cmd.Ref, bad.Code, bad.Message)
		}
		return
	}
	if c.is(flagTraced) {
		s.trace.event(slot, c, pushdapi.TraceEvent{Event: "up", Bytes: len(b), Note: cmd.Type})
	}
	var lost wire.Lost
	code, err := s.execute(slot, c, &cmd, &lost)
	switch {
	case c.state != StateOpen:
	case err != nil:
		s.out.error(slot, c, cmd.Ref, code, err.Error())
	case cmd.Type == "ping":
		s.out.controlFrame(slot, c, wire.TypePong, wire.Pong(nil, cmd.Ref))
	case cmd.Type == "login" || cmd.Type == "logout":
		s.out.controlFrame(slot, c, wire.TypeOK, wire.OKLost(nil, cmd.Ref, s.ttlMS(c), lost))
	case cmd.Type == "ack" && len(cmd.Ref) == 0:
		// An ack is itself an answer.
	default:
		s.out.controlFrame(slot, c, wire.TypeOK, wire.OK(nil, cmd.Ref, 0))
	}
}

func (s *commands) execute(slot uint32, c *Conn, cmd *wire.Command, lost *wire.Lost) (code string, err error) {
	switch cmd.Type {
	case "bind":
		if !s.members.mayBind(slot, c, cmd.Group) {
			return "forbidden", fmt.Errorf("the token of this connection does not allow group %q: its binds claim must include the group", cmd.Group)
		}
		defer s.out.announce(slot, nil, []string{cmd.Group})
		if err = s.members.bind(slot, c, cmd.Group, router.ByClient); err == nil && cmd.Resume {
			s.members.replays.subscribe(slot, c, wire.Subscription{Group: cmd.Group}, "")
		}
		return "group", err
	case "unbind":
		return "group", s.members.unbind(slot, c, cmd.Group)
	case "login":
		*lost, err = s.login(slot, c, cmd)
		if refused, ok := errors.AsType[*auth.Error](err); ok && refused.Code == auth.CodeKeys {
			return string(refused.Code), err
		}
		return "login", err
	case "logout":
		*lost, err = s.logout(slot, c, cmd.User)
		return "login", err
	case "ack":
		if cmd.Pos != "" {
			return "bad_field", s.mail.ackPos(slot, c, cmd.Pos)
		}
		s.mail.ack(slot, c, cmd.Seq)
	case "up":
		if s.Uplink == nil {
			s.totals.UplinkNone++
			return "no_uplink", errors.New("this node has no back end for uplink data")
		}
		return s.up(slot, c, cmd)
	}
	return "", nil
}
