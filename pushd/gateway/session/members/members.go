// Package members keeps the users, groups and token rights of a loop's connections.
package members

import (
	"errors"
	"fmt"

	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/mailbox"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/rooms"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// Set makes connections reachable: by their users and by their groups.
type Set struct {
	*conn.Records
	mail    *mailbox.Set
	replays Replayer
	Groups  *router.Members
	Rooms   *rooms.Set
	Grants  map[uint32][]grant  // of connections with several tokens or users; see grant
	binds   map[uint32]patterns // of the others, if their token has the claim
}

// Replayer resumes subscriptions to groups.
type Replayer interface {
	Subscribe(slot uint32, c *conn.Conn, s wire.Subscription, refusal string)
	Leave(slot uint32, group string)
}

// New returns the users, groups and rights of a loop's connections.
func New(r *conn.Records, groups *router.Members, stored *mailbox.Set, replays Replayer, seats *rooms.Set) *Set {
	return &Set{Records: r, Groups: groups, Rooms: seats, mail: stored, replays: replays, Grants: map[uint32][]grant{}, binds: map[uint32]patterns{}}
}

// Subscribe gives the positions of a group that a connection has just joined.
func (m *Set) Subscribe(slot uint32, c *conn.Conn, group string) {
	m.replays.Subscribe(slot, c, wire.Subscription{Group: group}, "")
}

// LoginAll logs users in, and stops at the first that is refused.
func (m *Set) LoginAll(slot uint32, c *conn.Conn, users []string, resume *router.Resume) error {
	for _, user := range users {
		if err := m.login(slot, c, user, "", resume); err != nil {
			return err
		}
	}
	return nil
}

// login makes a user reachable over the connection. info is for the presence groups that it is in already.
func (m *Set) login(slot uint32, c *conn.Conn, user, info string, resume *router.Resume) error {
	head, err := m.Router.Login(user, m.Handle(slot), c.Users, resume)
	if errors.Is(err, router.ErrSessions) && m.Doubt != nil {
		for _, h := range m.Router.Sessions(user) {
			m.Doubt(h)
		}
	}
	if err != nil {
		return err
	}
	if head != c.Users {
		further := c.Users != 0
		c.Users = head
		m.Changed(slot)
		waits := m.mail.Register(slot, user, false)
		m.mail.AddName(false, user)
		m.mail.Login(slot, user)
		if !waits || !further { // a further user gets only new messages
			m.mail.AwaitFollows(slot, user)
		}
		m.attendUser(slot, c, user, info, true)
		m.Follow(slot, c, m.mail.Follows(user))
	}
	for _, g := range m.Router.Orders.Groups(user) {
		_ = m.Bind(slot, c, g, router.ByBackEnd) // one that is in too many groups stays as it is
	}
	return nil
}

// BindAll joins groups; origin gives the reason for each by its index. All failures make one
// error: a token may name so many groups that a frame for each would not fit.
func (m *Set) BindAll(slot uint32, c *conn.Conn, groups []string, origin func(int) router.Origin) error {
	failed, first := 0, error(nil)
	for i, g := range groups {
		if err := m.Bind(slot, c, g, origin(i)); err != nil {
			if failed++; first == nil {
				first = fmt.Errorf("group %q: %w", g, err)
			}
		}
	}
	if failed > 0 {
		return fmt.Errorf("cannot join %d of %d groups; %w", failed, len(groups), first)
	}
	return nil
}

// SubscribeAll joins the groups of a request's ?subscribe=, as far as the token allows, and resumes them.
func (m *Set) SubscribeAll(slot uint32, c *conn.Conn, subscriptions []wire.Subscription) (joined []bool, _ error) {
	failed, first := 0, error(nil)
	for _, s := range subscriptions {
		last := rooms.LastIfAny
		if s.Position != "" {
			last = rooms.LastNever
		}
		refusal, err := m.join(slot, c, &protocol.Command{Group: s.Group, Token: s.Token, Members: s.Members}, last)
		if refusal == "forbidden" && s.Token == "" {
			err = errors.New("the token's groups or binds claim must include the group")
		}
		joined = append(joined, err == nil)
		if m.replays.Subscribe(slot, c, s, refusal); err != nil {
			if failed++; first == nil {
				first = fmt.Errorf("group %q: %w", s.Group, err)
			}
		}
	}
	if failed > 0 {
		return joined, fmt.Errorf("cannot join %d of %d groups; %w", failed, len(subscriptions), first)
	}
	return joined, nil
}

// Bind joins a group, or adds a reason to a membership that exists.
func (m *Set) Bind(slot uint32, c *conn.Conn, group string, origin router.Origin) error {
	fresh, err := m.add(slot, c, group, origin)
	if !fresh {
		return err
	}
	if m.attend(slot, c, group, true); !c.Protocol().Polled { // a poll joins again with each request
		m.Rooms.SendLast(slot, group, rooms.LastIfAny)
	}
	return nil
}

// add is Bind without presence and the last value. fresh says that the connection was no member before.
func (m *Set) add(slot uint32, c *conn.Conn, group string, origin router.Origin) (fresh bool, _ error) {
	if m.Router.Orders.Any() && m.Router.Orders.KeptOut(m.Router.Users(m.Handle(slot), c.Users), group) {
		return false, fmt.Errorf("a back end has removed a user of this connection from group %q", group)
	}
	idx, err := m.Router.GroupJoin(group, m.Loop.Index)
	if err != nil {
		return false, err
	}
	head, already, err := m.Groups.Add(idx, slot, c.Groups)
	if err == nil {
		m.Groups.SetOrigin(idx, head, m.Groups.Origin(idx, head)|origin)
		m.Changed(slot)
	}
	if already || err != nil {
		m.Router.GroupLeave(idx, m.Loop.Index)
		return false, err
	}
	c.Groups = head
	m.mail.AddName(true, group)
	m.mail.Join(slot)
	m.mail.Register(slot, group, true)
	return true, nil
}

// Unbind leaves a group.
func (m *Set) Unbind(slot uint32, c *conn.Conn, group string) error {
	if idx, _ := m.Router.GroupLookup([]byte(group)); idx != 0 {
		if m.Verifier != nil && m.Groups.Origin(idx, c.Groups)&router.ByToken != 0 {
			m.storeGrants(slot, m.grantsOf(slot, c)) // or a renewal would take the group for a new one
		}
		if head, was := m.Groups.Remove(idx, slot, c.Groups); was {
			c.Groups = head
			m.Changed(slot)
			m.replays.Leave(slot, group)
			m.Router.GroupLeave(idx, m.Loop.Index)
			m.mail.RemoveName(true, group)
			m.attend(slot, c, group, false)
			m.Rooms.Leave(slot, group)
			return nil
		}
	}
	return fmt.Errorf("this connection is not in group %q", group)
}

func (m *Set) logout(slot uint32, c *conn.Conn, user string) error {
	head, ok := m.Router.Logout(user, m.Handle(slot), c.Users)
	if !ok {
		return fmt.Errorf("user %q is not logged in on this connection", user)
	}
	c.Users = head
	m.mail.RemoveName(false, user)
	m.mail.Logout(slot, user)
	m.Changed(slot)
	m.attendUser(slot, c, user, "", false)
	return nil
}

func (m *Set) groupNames(c *conn.Conn) (names []string) {
	for idx := range m.Groups.Origins(c.Groups) {
		names = append(names, m.Router.GroupName(idx))
	}
	return names
}

// Leave takes the connection out of the register and all groups.
func (m *Set) Leave(slot uint32, c *conn.Conn) {
	m.attendAll(slot, c, false)
	m.Rooms.Leave(slot, "")
	m.mail.RemoveNames(slot, c)
	m.Router.Drop(m.Handle(slot), c.Users)
	c.Users = 0
	m.mail.Leave(slot)
	m.replays.Leave(slot, "")
	delete(m.Grants, slot)
	delete(m.binds, slot)
	m.Groups.DropAll(slot, c.Groups, func(g uint32) { m.Router.GroupLeave(g, m.Loop.Index) })
	c.Groups = 0
}

// Follow joins the groups that a user follows, and goes on where it has acknowledged
// them. It is false if the connection is in groups already and has joined others: what
// was stored for these is not read.
func (m *Set) Follow(slot uint32, c *conn.Conn, groups []string) (whole bool) {
	was, first := c.Groups, c.Groups == 0
	waits := m.mail.AwaitsFollows(slot) // nothing was read yet, and the client's position stands
	for _, g := range groups {
		_ = m.Bind(slot, c, g, router.ByBackEnd) // one that is in too many groups stays as it is
	}
	if c.Groups == was || waits {
		return true
	}
	if first {
		m.mail.RestartGroups(slot)
	}
	return first
}
