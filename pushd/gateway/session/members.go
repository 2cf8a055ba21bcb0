package session

import (
	"errors"
	"fmt"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// membership makes connections reachable: by their users and by their groups.
type membership struct {
	*records
	mail    *mail
	replays *groupReplays
	groups  *router.Members
	grants  map[uint32][]grant  // of connections with several tokens or users; see grant
	binds   map[uint32]patterns // of the others, if their token has the claim
}

func (m *membership) loginAll(slot uint32, c *Conn, users []string, resume *router.Resume) error {
	for _, user := range users {
		if err := m.login(slot, c, user, resume); err != nil {
			return err
		}
	}
	return nil
}

// login makes a user reachable over the connection.
func (m *membership) login(slot uint32, c *Conn, user string, resume *router.Resume) error {
	head, err := m.Router.Login(user, m.handle(slot), c.users, resume)
	if errors.Is(err, router.ErrSessions) && m.Doubt != nil {
		for _, h := range m.Router.Sessions(user) {
			m.Doubt(h)
		}
	}
	if err != nil {
		return err
	}
	if head != c.users {
		further := c.users != 0
		c.users = head
		m.changed(slot)
		waits := m.mail.register(slot, user, false)
		m.mail.receivers.Add(false, user)
		m.mail.login(slot, user)
		if !waits || !further { // a further user gets only new messages
			m.mail.awaitFollows(slot, user)
		}
		m.attend(m.Router.Presence.Enter, c, nil, []string{user})
		m.follow(slot, c, m.mail.follows(user))
	}
	for _, g := range m.Router.Orders.Groups(user) {
		_ = m.bind(slot, c, g, router.ByBackEnd) // one that is in too many groups stays as it is
	}
	return nil
}

// bindAll joins groups; origin gives the reason for each by its index. All failures make one
// error: a token may name so many groups that a frame for each would not fit.
func (m *membership) bindAll(slot uint32, c *Conn, groups []string, origin func(int) router.Origin) error {
	failed, first := 0, error(nil)
	for i, g := range groups {
		if err := m.bind(slot, c, g, origin(i)); err != nil {
			if failed++; first == nil {
				first = fmt.Errorf("group %q: %w", g, err)
			}
		}
	}
	if failed > 0 {
		return fmt.Errorf("%d of %d groups not joined; %w", failed, len(groups), first)
	}
	return nil
}

// subscribeAll joins the groups of a request's ?subscribe=, as far as the token allows, and resumes them.
func (m *membership) subscribeAll(slot uint32, c *Conn, subscriptions []wire.Subscription) (joined []bool, _ error) {
	failed, first := 0, error(nil)
	for _, s := range subscriptions {
		refusal, err := "group", error(nil)
		if idx, _ := m.Router.GroupLookup([]byte(s.Group)); m.mayBind(slot, c, s.Group) {
			err = m.bind(slot, c, s.Group, router.ByClient)
		} else if m.groups.Origin(idx, c.groups) == 0 {
			refusal, err = "forbidden", errors.New("the token's groups or binds claim must include it")
		}
		joined = append(joined, err == nil)
		if m.replays.subscribe(slot, c, s, refusal); err != nil {
			if failed++; first == nil {
				first = fmt.Errorf("group %q: %w", s.Group, err)
			}
		}
	}
	if failed > 0 {
		return joined, fmt.Errorf("%d of %d groups not joined; %w", failed, len(subscriptions), first)
	}
	return joined, nil
}

// bind joins a group, or adds a reason to a membership that exists.
func (m *membership) bind(slot uint32, c *Conn, group string, origin router.Origin) error {
	if m.Router.Orders.Any() && m.Router.Orders.KeptOut(m.Router.Users(m.handle(slot), c.users), group) {
		return fmt.Errorf("a back end has removed a user of this connection from group %q", group)
	}
	idx, err := m.Router.GroupJoin(group, m.Loop.Index)
	if err != nil {
		return err
	}
	head, already, err := m.groups.Add(idx, slot, c.groups)
	if err == nil {
		m.groups.SetOrigin(idx, head, m.groups.Origin(idx, head)|origin)
		m.changed(slot)
	}
	if already || err != nil {
		m.Router.GroupLeave(idx, m.Loop.Index)
		return err
	}
	c.groups = head
	m.mail.receivers.Add(true, group)
	m.mail.join(slot)
	m.mail.register(slot, group, true)
	m.attend(m.Router.Presence.Enter, c, []string{group}, m.users(slot, c))
	return nil
}

func (m *membership) unbind(slot uint32, c *Conn, group string) error {
	if idx, _ := m.Router.GroupLookup([]byte(group)); idx != 0 {
		if m.Verifier != nil && m.groups.Origin(idx, c.groups)&router.ByToken != 0 {
			m.storeGrants(slot, m.grantsOf(slot, c)) // or a renewal would take the group for a new one
		}
		if head, was := m.groups.Remove(idx, slot, c.groups); was {
			c.groups = head
			m.changed(slot)
			m.replays.leave(slot, group)
			m.Router.GroupLeave(idx, m.Loop.Index)
			m.mail.receivers.Remove(true, group)
			m.attend(m.Router.Presence.Exit, c, []string{group}, m.users(slot, c))
			return nil
		}
	}
	return fmt.Errorf("this connection is not in group %q", group)
}

func (m *membership) logout(slot uint32, c *Conn, user string) error {
	head, ok := m.Router.Logout(user, m.handle(slot), c.users)
	if !ok {
		return fmt.Errorf("user %q is not logged in on this connection", user)
	}
	c.users = head
	m.mail.receivers.Remove(false, user)
	m.mail.logout(slot, user)
	m.changed(slot)
	m.attend(m.Router.Presence.Exit, c, nil, []string{user})
	return nil
}

// users are those of the connection, if anybody is to hear of them.
func (m *membership) users(slot uint32, c *Conn) []string {
	if !m.Router.Presence.Any() {
		return nil
	}
	return m.Router.Users(m.handle(slot), c.users)
}

// attend counts users of the connection in or out of groups; nil is all of its.
func (m *membership) attend(count func(groups, users []string), c *Conn, groups, users []string) {
	if !m.Router.Presence.Any() || len(users) == 0 {
		return
	}
	if groups == nil {
		groups = m.groupNames(c)
	}
	count(groups, users)
}

func (m *membership) groupNames(c *Conn) (names []string) {
	for idx := range m.groups.Origins(c.groups) {
		names = append(names, m.Router.GroupName(idx))
	}
	return names
}

// leave takes the connection out of the register and all groups.
func (m *membership) leave(slot uint32, c *Conn) {
	m.attend(m.Router.Presence.Exit, c, nil, m.users(slot, c))
	m.mail.eachName(slot, c, m.mail.receivers.Remove)
	m.Router.Drop(m.handle(slot), c.users)
	c.users = 0
	m.mail.leave(slot)
	m.replays.leave(slot, "")
	delete(m.grants, slot)
	delete(m.binds, slot)
	m.groups.DropAll(slot, c.groups, func(g uint32) { m.Router.GroupLeave(g, m.Loop.Index) })
	c.groups = 0
}

// Move makes a connection a member of a group, or none, as a back end orders; ok is
// false if it is gone. The error says why nothing has changed. Call it on the loop.
func (t *Table) Move(h push.Handle, group string, in bool) (err error, ok bool) {
	c := t.at(h)
	if c == nil || c.state != StateOpen {
		return nil, false
	}
	command := "unbind"
	if in {
		command, err = "bind", t.members.bind(h.Slot(), c, group, router.ByBackEnd)
	} else {
		err = t.members.unbind(h.Slot(), c, group)
	}
	if err == nil && c.is(flagsTee) {
		t.tee.moved(h.Slot(), c, command, group)
	}
	return err, true
}

// Roll tells the users of the next n members of a group, by its index; see
// router.Members.Walk, whose walk it goes on with. Call it on the loop.
func (t *Table) Roll(group, cursor uint32, n int, f func(users []string)) (next uint32, done bool) {
	return t.members.groups.Walk(group, cursor, n, func(slot uint32) {
		f(t.Router.Users(t.handle(slot), t.conns[slot].users))
	})
}
