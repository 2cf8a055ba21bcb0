package members

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/instrument"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/position"
)

// Logins executes the commands that change the users and tokens of an open connection.
type Logins struct {
	node      *conn.Core
	access    *conn.Access
	out       *output.Writer
	members   *Set
	trace     *instrument.Tracing
	tee       *instrument.Tee
	positions *position.Tracker
}

// NewLogins returns the handler of logins for a loop.
func NewLogins(set *Set, out *output.Writer, instruments instrument.Set) *Logins {
	r := set.conns
	return &Logins{node: r.Node(), access: set.access, out: out, members: set, positions: set.positions, trace: instruments.Trace, tee: instruments.Tee}
}

// Login executes the command of that name: it adds a user to an open connection, or renews a token.
func (s *Logins) Login(slot uint32, c *conn.Conn, cmd *protocol.Command) (lost protocol.Lost, err error) {
	switch {
	case s.access.Verifier == nil && cmd.Token != "":
		return lost, errors.New("token authentication is disabled on this node; send a user name instead of a token")
	case s.access.Verifier == nil:
		_, err = auth.Open([]string{cmd.User}, nil)
		if err == nil {
			err = s.addUser(slot, c, cmd.User, "")
		}
	case cmd.Token == "":
		lost, err = s.loginByName(slot, c, cmd.User)
	default:
		lost, err = s.loginWithToken(slot, c, cmd)
	}
	if err == nil && s.access.Verifier != nil {
		s.closeIf(slot, c, s.members.Revoked(slot, c)) // the revocation came before the user had this connection
	}
	return lost, err
}

// closeIf closes a connection if a revocation applies to it.
func (s *Logins) closeIf(slot uint32, c *conn.Conn, revoked error) {
	if revoked != nil {
		s.out.End(slot, output.Graceful, CloseReason(c, revoked), revoked.Error())
	}
}

func (s *Logins) addUser(slot uint32, c *conn.Conn, user, info string) error {
	noLogout := c.Queue.Dialect // a dialect has no such command
	if err := s.members.login(slot, c, user, info, noLogout, nil); err != nil {
		if errors.Is(err, router.ErrGroups) { // the user is logged in, but lacks a followed group
			s.out.End(slot, output.Graceful, push.CloseMaxConns, err.Error())
		}
		return err
	}
	users := []string{user}
	s.tee.Also(slot, c, users)
	s.positions.Announce(slot, users, s.members.GroupNames(c))
	if s.trace.Active() {
		s.trace.Opened(slot, c, users)
	}
	return nil
}

// loginByName logs a user in with a token that the connection has shown before.
func (s *Logins) loginByName(slot uint32, c *conn.Conn, user string) (lost protocol.Lost, err error) {
	grants := s.members.grantsOf(slot, c)
	at := slices.IndexFunc(grants, func(g grant) bool { return g.mayLogin(user) })
	if at < 0 {
		return lost, fmt.Errorf("this connection's token does not allow logging in as user %q; log in with a token issued for that user", user)
	}
	if err := s.node.Router.Revocations.Check(user, 0, grants[at].token.Issued); err != nil {
		return lost, err
	}
	if err := s.addUser(slot, c, user, s.members.infoOf(slot, user)); err != nil {
		return lost, err
	}
	if !slices.ContainsFunc(grants, func(g grant) bool { return slices.Contains(g.users, user) }) {
		grants[at].users = append(grants[at].users, user)
	}
	return s.apply(slot, c, grants, nil, false), nil
}

// loginWithToken logs a user in with a further token. If the connection has a token with the same
// subject, the new token replaces it: users and groups that it does not allow are dropped, and the
// groups that it adds are joined.
func (s *Logins) loginWithToken(slot uint32, c *conn.Conn, cmd *protocol.Command) (lost protocol.Lost, err error) {
	id, err := s.verify(cmd.Token)
	if err != nil {
		return lost, err
	}
	user := id.Users[0]
	grants := s.members.grantsOf(slot, c)
	renews := func(g grant) bool { return g.subject == id.Users[0] }
	if err := s.node.Router.Revocations.Check(user, id.Login, id.Issued); err != nil {
		if errors.Is(err, revocation.ErrLoginEnded) && slices.ContainsFunc(grants, renews) { // the logout misses a connection whose earlier token has no known sid
			s.closeIf(slot, c, err)
		}
		return lost, err
	}
	if cmd.User != "" {
		user = cmd.User
		if !id.MayLogin(user) {
			return lost, fmt.Errorf("the token does not allow logging in as user %q", user)
		}
		if err := s.node.Router.Revocations.Check(user, 0, id.Issued); err != nil {
			return lost, err
		}
	}
	if c.Is(conn.FlagsTee) {
		s.tee.Login(slot, c, cmd.Ref, []string{user})
	}
	info := ""
	if user == id.Users[0] {
		info = id.Info
	}
	if err := s.addUser(slot, c, user, info); err != nil {
		return lost, err
	}
	if info != "" { // a renewed token may bring new info
		s.members.attendUser(slot, c, user, info, true)
		s.members.attendUser(slot, c, user, "", false)
	}
	grants = withoutUsers(grants, user)
	fresh := s.members.newGrant(id, []string{user})
	at := slices.IndexFunc(grants, renews)
	if at < 0 {
		idle := slices.ContainsFunc(grants, func(g grant) bool { return len(g.users) == 0 && g.subject != user })
		return s.apply(slot, c, append(grants, fresh), nil, idle), nil
	}
	var dropped []string
	for _, u := range grants[at].users {
		if fresh.mayLogin(u) {
			fresh.users = append(fresh.users, u)
		} else if s.members.logout(slot, c, u) == nil {
			dropped = append(dropped, u)
			s.tee.LoggedOut(slot, c, u)
		}
	}
	added := slices.DeleteFunc(slices.Clone(fresh.groups), func(name string) bool {
		removal, _ := s.node.Router.Revocations.Removal(user, name)
		invitedAgain := grants[at].token.Issued < removal.Stamp && removal.Stamp <= id.Issued
		return slices.Contains(grants[at].groups, name) && !invitedAgain
	})
	grants[at] = fresh
	lost = s.apply(slot, c, grants, added, len(dropped) > 0)
	lost.Users = dropped
	return lost, nil
}

// Logout executes the command of that name. A token ends with the last of its users.
func (s *Logins) Logout(slot uint32, c *conn.Conn, user string) (lost protocol.Lost, err error) {
	if s.access.Verifier == nil {
		return lost, s.members.logout(slot, c, user)
	}
	grants := s.members.grantsOf(slot, c)
	if err := s.members.logout(slot, c, user); err != nil {
		return lost, err
	}
	return s.apply(slot, c, withoutUsers(grants, user), nil, true), nil
}

// apply puts changed grants in force: the connection leaves the groups that they do not allow,
// joins others, and takes their expiry.
func (s *Logins) apply(slot uint32, c *conn.Conn, grants []grant, join []string, loggedOut bool) protocol.Lost {
	grants = inUse(grants)
	left := s.members.review(slot, c, grants, loggedOut)
	s.members.storeGrants(slot, grants) // the joins take their info from these
	failed := s.members.BindAll(slot, c, join, func(int) router.Origin { return router.ByToken })
	s.members.setGrants(slot, c, grants)
	if len(join) > 0 {
		s.positions.Announce(slot, nil, join)
	}
	if failed != nil {
		s.out.Event(slot, c, protocol.Refused{Code: "group", Message: failed.Error()})
	}
	if c.Is(conn.FlagsTee) {
		for _, name := range left {
			s.tee.Moved(slot, c, "unbind", name)
		}
		for _, name := range join {
			s.tee.Moved(slot, c, "bind", name)
		}
	}
	return protocol.Lost{Groups: left}
}

// loginKeysAge is how old the keys may be that a login is refused by: the client
// asks again, while new ones are fetched, and must get an answer some time.
const loginKeysAge = 10 * time.Second

func (s *Logins) verify(token string) (auth.Identity, error) {
	id, err := s.access.Verifier.Verify(token, 0)
	if needsKeys(err) {
		return s.access.Verifier.Verify(token, loginKeysAge)
	}
	return id, err
}
