// Package members keeps the users, groups and token rights of a loop's connections.
package members

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/config/grouppolicy"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/position"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/rooms"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// Set makes connections reachable: by their users and by their groups.
type Set struct {
	conns     *conn.Records
	node      *conn.Core
	policies  grouppolicy.Table // under which the connections were counted into presence groups
	access    *conn.Access
	doubt     func(push.Handle) // see conn.Shared
	loop      *reactor.Loop
	positions *position.Tracker
	verify    SubscriptionVerifier // nil if the node has no keys
	groups    *router.Members
	rooms     *rooms.Set
	grants    map[uint32][]grant    // of connections with several tokens or users; see grant
	binds     map[uint32]patterns   // of the others, if their token has the claim
	sids      map[uint32]push.Login // likewise
	tokens    []firstToken          // by slot
	staleKeys bool                  // see TakeStaleKeys
}

// SubscriptionVerifier checks a subscription token that has waited some time for its keys.
type SubscriptionVerifier func(token string, waited time.Duration) (auth.Subscription, error)

// New returns the users, groups and rights of a loop's connections.
func New(r *conn.Records, access *conn.Access, doubt func(push.Handle), groups *router.Members, positions *position.Tracker, features *rooms.Set) *Set {
	return &Set{conns: r, node: r.Node(), policies: r.Node().RouterKnobs.Policies.Table(), access: access, doubt: doubt, loop: r.Loop, groups: groups, rooms: features, positions: positions, grants: map[uint32][]grant{},
		binds: map[uint32]patterns{}, sids: map[uint32]push.Login{}, tokens: conn.NewColumn[firstToken](r)}
}

// SetVerifier enables subscription tokens. Call it before the loop runs.
func (m *Set) SetVerifier(verify SubscriptionVerifier) { m.verify = verify }

// LoginAll logs users in, and stops at the first that is refused. It then refuses a revoked token. In this
// order, a concurrent revocation either is seen here or finds the connection.
func (m *Set) LoginAll(slot uint32, c *conn.Conn, users []string, resume *router.Resume) error {
	for _, user := range users {
		if err := m.login(slot, c, user, "", true, resume); err != nil {
			return err
		}
	}
	if len(users) == 1 && m.grants[slot] == nil {
		return m.node.Router.Revocations.Check(users[0], m.sids[slot], m.tokens[slot].Issued)
	}
	return m.Revoked(slot, c)
}

// login makes a user reachable over the connection. info is for the presence groups that it is in already.
// noLogout says that no user has logged out of the connection.
func (m *Set) login(slot uint32, c *conn.Conn, user, info string, noLogout bool, resume *router.Resume) error {
	if err := m.access.CheckProtected(c, protocol.UseLogin, user); err != nil {
		return err
	}
	head, err := m.route(slot, c, user, noLogout, resume)
	if errors.Is(err, router.ErrSessions) && m.doubt != nil {
		for _, h := range m.node.Router.Sessions(user) {
			m.doubt(h)
		}
	}
	if err != nil {
		return err
	}
	if head != c.Users {
		further := c.Users != 0
		c.Users = head
		m.conns.Changed(slot)
		m.attendUser(slot, c, user, info, true)
		if err := m.positions.UserAdded(slot, c, user, further); err != nil {
			return err
		}
	}
	for _, g := range m.node.Router.Revocations.Groups(user) {
		if err := m.Bind(slot, c, g, router.ByBackEnd); err != nil { // one that is in too many groups stays as it is
			m.countJoinFailure(slot, c, g, err)
		}
	}
	return nil
}

func (m *Set) route(slot uint32, c *conn.Conn, user string, noLogout bool, resume *router.Resume) (router.Link, error) {
	if noLogout {
		return m.node.Router.Login(user, m.conns.Handle(slot), c.Users, resume)
	}
	return m.node.Router.LoginFurther(user, m.conns.Handle(slot), c.Users)
}

// BindAll joins groups; origin gives the reason for each by its index. All failures make one
// error: a token may name so many groups that a frame for each would not fit.
func (m *Set) BindAll(slot uint32, c *conn.Conn, groups []string, origin func(int) router.Origin) error {
	failed, first := 0, error(nil)
	for i, g := range groups {
		if err := m.Bind(slot, c, g, origin(i)); err != nil {
			m.countJoinFailure(slot, c, g, err)
			failed++
			if first == nil {
				first = fmt.Errorf("group %q: %w", g, err)
			}
		}
	}
	if failed > 0 {
		return fmt.Errorf("cannot join %d of %d groups; %w", failed, len(groups), first)
	}
	return nil
}

// SubscribeAll joins the groups of a request's ?subscribe=, as far as the token allows, and resumes them. It
// returns the reason or code of an error for each subscription, which is empty if the group was joined.
func (m *Set) SubscribeAll(slot uint32, c *conn.Conn, subscriptions []wire.Subscription) (codes []string, _ error) {
	failed, first := 0, error(nil)
	for _, s := range subscriptions {
		last := rooms.LastIfAny
		if s.Position != "" {
			last = rooms.LastNever
		}
		assigned := m.In(c, s.Group)
		refusal, err := m.join(slot, c, &protocol.Command{Group: s.Group, Token: s.Token, Members: s.Members, Last: s.Last}, last)
		if err == nil && assigned && !s.Last && c.Protocol().Polled { // Bind has left it out
			m.rooms.SendLast(slot, s.Group, last)
		}
		if refusal == "forbidden" && s.Token == "" && !m.access.Anonymous(c) {
			err = notAllowed{errors.New("no subscription token was sent, so the token's groups or binds claim must include the group")}
		}
		m.CountSubscribe(slot, c, s.Group, refusal, err)
		codes = append(codes, cmp.Or(m.RefusalReason(slot, s.Group, err), refusal))
		m.positions.Logs().Subscribe(slot, c, s, refusal)
		if err != nil {
			failed++
			if first == nil {
				first = fmt.Errorf("group %q: %w", s.Group, err)
			}
		}
	}
	if failed > 0 {
		return codes, fmt.Errorf("cannot join %d of %d groups; %w", failed, len(subscriptions), first)
	}
	return codes, nil
}

// Bind joins a group, or adds a reason to a membership that exists.
func (m *Set) Bind(slot uint32, c *conn.Conn, group string, origin router.Origin) error {
	fresh, err := m.add(slot, c, group, origin, nil)
	if err != nil {
		return err
	}
	if !fresh {
		m.positions.Logs().Cover(slot, c, group)
		return nil
	}
	m.attend(slot, c, group, true)
	resumes := m.positions.Logs().Assigned(slot, c, group)
	if !resumes && !c.Protocol().Polled { // a poll joins again with each request
		m.rooms.SendLast(slot, group, rooms.LastIfAny)
	} else {
		m.rooms.SendLast(slot, group, rooms.LastNever)
	}
	return nil
}

// add is Bind without presence and the last value. fresh says that the connection was no member before.
func (m *Set) add(slot uint32, c *conn.Conn, group string, origin router.Origin, pass *protocol.Pass) (fresh bool, _ error) {
	if err := m.access.CheckProtected(c, protocol.UseJoin, group); err != nil {
		return false, err
	}
	if m.isRemoved(slot, c, group, origin, pass) {
		return false, fmt.Errorf("%w from group %q", errRemoved, group)
	}
	idx, err := m.node.Router.GroupJoin(group, m.loop.Index)
	if err != nil {
		return false, err
	}
	if !m.groups.Fits(idx, c.Groups, func(g uint32) bool { return m.positions.Stored().Follows(slot, m.node.Router.GroupName(g)) }) {
		m.node.Router.GroupLeave(idx, m.loop.Index)
		return false, router.ErrConnGroups
	}
	head, already := m.groups.Add(idx, slot, c.Groups)
	m.groups.SetOrigin(idx, head, m.groups.Origin(idx, head)|origin)
	m.conns.Changed(slot)
	if already {
		m.node.Router.GroupLeave(idx, m.loop.Index)
	} else {
		c.Groups = head
		m.conns.Settled(slot, c, group)
		m.positions.Stored().GroupJoined(slot, group)
	}
	m.positions.Stored().Admitted(slot, c, group, origin, !already)
	return !already, nil
}

// Unbind leaves a group.
func (m *Set) Unbind(slot uint32, c *conn.Conn, group string) error {
	m.conns.Settled(slot, c, group)
	if idx, _ := m.node.Router.GroupLookup([]byte(group)); idx != 0 {
		if m.access.Verifier != nil && m.groups.Origin(idx, c.Groups)&router.ByToken != 0 {
			m.storeGrants(slot, m.grantsOf(slot, c)) // or a renewal would take the group for a new one
		}
		if head, was := m.groups.Remove(idx, slot, c.Groups); was {
			c.Groups = head
			m.conns.Changed(slot)
			m.node.Router.GroupLeave(idx, m.loop.Index)
			m.positions.GroupLeft(slot, group)
			m.attend(slot, c, group, false)
			m.rooms.Leave(slot, group)
			return nil
		}
	}
	return fmt.Errorf("this connection is not in group %q", group)
}

func (m *Set) logout(slot uint32, c *conn.Conn, user string) error {
	head, ok := m.node.Router.Logout(user, m.conns.Handle(slot), c.Users)
	if !ok {
		return fmt.Errorf("user %q is not logged in on this connection", user)
	}
	c.Users = head
	m.positions.Stored().UserRemoved(slot, user)
	m.conns.Changed(slot)
	m.attendUser(slot, c, user, "", false)
	return nil
}

// CheckNames applies CheckProtected and CheckUnsigned to the users and groups that a connection already has.
func (m *Set) CheckNames(slot uint32, c *conn.Conn) error {
	for idx, origin := range m.groups.Origins(c.Groups) {
		if err := m.access.CheckUnsigned(c, m.node.Router.GroupName(idx)); err != nil && origin&router.ByBackEnd == 0 {
			return err
		}
	}
	if err := m.access.CheckProtected(c, protocol.UseLogin, m.conns.Users(slot)...); err != nil {
		return err
	}
	return m.access.CheckProtected(c, protocol.UseJoin, m.GroupNames(c)...)
}

// Memberships returns the sum of the groups of all connections.
func (m *Set) Memberships() int64 { return m.groups.Len() }

// GroupNames returns the groups of a connection.
func (m *Set) GroupNames(c *conn.Conn) (names []string) {
	for idx := range m.groups.Origins(c.Groups) {
		names = append(names, m.node.Router.GroupName(idx))
	}
	return names
}

// LimitedGroups returns the number of a connection's groups that count towards conn.groups_max.
func (m *Set) LimitedGroups(slot uint32, c *conn.Conn) (n int) {
	for idx := range m.groups.Origins(c.Groups) {
		if !m.positions.Stored().Follows(slot, m.node.Router.GroupName(idx)) {
			n++
		}
	}
	return n
}

// Leave takes the connection out of the register and all groups.
func (m *Set) Leave(slot uint32, c *conn.Conn) {
	m.attendAll(slot, c, false)
	m.rooms.Leave(slot, "")
	m.positions.Leave(slot, c)
	found := m.node.Router.Drop(m.conns.Handle(slot), c.Users)
	if !found {
		m.loop.Log.Error("a closed connection was not among the logins, so its user may wrongly count as online; restart the node, and report this fault", "conn", m.conns.Handle(slot).String())
	}
	c.Users = 0
	delete(m.grants, slot)
	delete(m.binds, slot)
	delete(m.sids, slot)
	m.groups.DropAll(slot, c.Groups, func(g uint32) { m.node.Router.GroupLeave(g, m.loop.Index) })
	c.Groups = 0
}

// SlotsOf returns the loop's members of a group.
func (m *Set) SlotsOf(group string) (slots []uint32) {
	if index, _ := m.node.Router.GroupLookup([]byte(group)); index != 0 {
		m.groups.Peek(index, 0, int(m.groups.Size(index)), func(slot uint32) { slots = append(slots, slot) })
	}
	return slots
}
