package session

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/auth"
	"github.com/pushfleet/pushfleet/pushd/wire"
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
		s.out.error(slot, c, nil, "binary", "binary messages mean nothing here; send JSON text")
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
	code, err := s.execute(slot, c, &cmd)
	switch {
	case c.state != StateOpen:
	case err != nil:
		s.out.error(slot, c, cmd.Ref, code, err.Error())
	case cmd.Type == "ping":
		s.out.controlFrame(slot, c, wire.TypePong, wire.Pong(nil, cmd.Ref))
	case cmd.Type == "login":
		s.out.controlFrame(slot, c, wire.TypeOK, wire.OK(nil, cmd.Ref, s.ttlMS(c)))
	case cmd.Type == "ack" && len(cmd.Ref) == 0:
		// An ack is itself an answer.
	default:
		s.out.controlFrame(slot, c, wire.TypeOK, wire.OK(nil, cmd.Ref, 0))
	}
}

func (s *commands) execute(slot uint32, c *Conn, cmd *wire.Command) (code string, err error) {
	switch cmd.Type {
	case "bind":
		if !s.members.mayBind(slot, cmd.Group) {
			return "forbidden", fmt.Errorf("the token of this connection does not allow group %q: its claim binds must name it", cmd.Group)
		}
		defer s.out.announce(slot, nil, []string{cmd.Group})
		return "group", s.members.bind(slot, c, cmd.Group)
	case "unbind":
		return "group", s.members.unbind(slot, c, cmd.Group)
	case "login":
		err := s.login(slot, c, cmd)
		if refused, ok := errors.AsType[*auth.Error](err); ok && refused.Code == auth.CodeKeys {
			return string(refused.Code), err
		}
		return "login", err
	case "logout":
		return "login", s.members.logout(slot, c, cmd.User)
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

// login adds users to an open session, if its token or the one that comes
// with the command allows it.
func (s *commands) login(slot uint32, c *Conn, cmd *wire.Command) error {
	users := []string{cmd.User}
	var id auth.Identity
	switch {
	case cmd.Token != "":
		if s.Verifier == nil {
			return errors.New("this node does not know tokens; log in with a user")
		}
		var err error
		if id, err = s.verify(cmd.Token); err != nil {
			return err
		}
		if cmd.User == "" {
			users = id.Users
		} else if !id.MayLogin(cmd.User) {
			return fmt.Errorf("the token does not allow user %q", cmd.User)
		}
	case s.Verifier != nil && !s.members.logins[slot].MayLogin(cmd.User):
		return fmt.Errorf("the token of this connection does not allow user %q; log in with a token of that user", cmd.User)
	case s.Verifier == nil:
		if _, err := auth.Open(users, nil); err != nil {
			return err
		}
	}
	if c.is(flagsTee) && cmd.Token != "" {
		s.tee.login(slot, c, cmd.Ref, users)
	}
	before := s.Router.Users(s.handle(slot), c.users)
	for _, u := range users {
		if err := s.members.login(slot, c, u, nil); err != nil {
			return err
		}
	}
	s.tee.also(slot, c, users)
	s.out.announce(slot, users, s.mail.groupsOf(c))
	if len(s.Router.Users(s.handle(slot), c.users)) > 1 {
		c.clear(flagResume) // a position would not say whose it is
	}
	same := slices.Contains(before, users[0])
	if same && cmd.Token != "" {
		s.members.permitBinds(slot, id)
	}
	s.renew(c, id.Expires, same)
	if s.Tracer.Active() {
		s.trace.opened(slot, c, users)
	}
	return nil
}

// loginKeysAge is how old the keys may be that a login is refused by: the client
// asks again, while new ones are fetched, and must get an answer some time.
const loginKeysAge = 10 * time.Second

func (s *commands) verify(token string) (auth.Identity, error) {
	id, err := s.Verifier.Verify(token, 0)
	if refused, ok := errors.AsType[*auth.Error](err); ok && refused.Code == auth.CodeKeys {
		return s.Verifier.Verify(token, loginKeysAge)
	}
	return id, err
}

// renew takes over the end of a further token: a new token of a user that was
// logged in before prolongs the connection, one of another user can only
// shorten it.
func (s *commands) renew(c *Conn, at time.Time, same bool) {
	left := time.Duration(int64(c.expires)*1e9 - s.Loop.Now())
	if same || !c.is(flagExpires) || time.Until(at) < left {
		s.setExpiry(c, at)
	}
}
