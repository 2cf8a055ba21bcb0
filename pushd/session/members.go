package session

import (
	"errors"
	"fmt"
	"strings"
	"unique"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/auth"
	"github.com/pushfleet/pushfleet/pushd/router"
)

// membership makes connections reachable: by their users and by their groups.
type membership struct {
	*records
	mail   *mail
	groups *router.Members
	logins map[uint32]auth.Identity         // of connections whose token names further users
	binds  map[uint32]unique.Handle[string] // of those whose token has the claim: patterns, one a line; most have the same
}

// permit remembers what the token of a new connection allows beyond its user.
func (m *membership) permit(slot uint32, id auth.Identity) {
	if m.Verifier == nil {
		return
	}
	if len(id.Logins) > 0 || id.AnyLogin {
		m.logins[slot] = id
	}
	m.permitBinds(slot, id)
}

func (m *membership) permitBinds(slot uint32, id auth.Identity) {
	m.changed(slot)
	if id.Binds == nil {
		delete(m.binds, slot)
		return
	}
	m.binds[slot] = unique.Make(strings.Join(id.Binds, "\n"))
}

// mayBind tells whether the client may join a group by itself.
func (m *membership) mayBind(slot uint32, group string) bool {
	if patterns, ok := m.binds[slot]; ok {
		return auth.MayBind(strings.SplitSeq(patterns.Value(), "\n"), group)
	}
	return m.Verifier == nil || m.Knobs.GroupsOpen.Get() && m.sameApp(slot, group)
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
		c.users = head
		m.changed(slot)
		m.mail.login(slot, user)
		m.attend(m.Router.Presence.Enter, c, nil, []string{user})
		m.follow(slot, c, m.mail.follows(user))
	}
	for _, g := range m.Router.Orders.Groups(user) {
		_ = m.bind(slot, c, g) // one that is in too many groups stays as it is
	}
	return nil
}

func (m *membership) bind(slot uint32, c *Conn, group string) error {
	if m.Router.Orders.Any() && m.Router.Orders.KeptOut(m.Router.Users(m.handle(slot), c.users), group) {
		return fmt.Errorf("a back end has taken a user of this connection out of group %q", group)
	}
	idx, err := m.Router.GroupJoin(group, m.Loop.Index)
	if err != nil {
		return err
	}
	head, already, err := m.groups.Add(idx, slot, c.groups)
	if already || err != nil {
		m.Router.GroupLeave(idx, m.Loop.Index)
		return err
	}
	c.groups = head
	m.changed(slot)
	m.mail.join(slot)
	m.attend(m.Router.Presence.Enter, c, []string{group}, m.users(slot, c))
	return nil
}

func (m *membership) unbind(slot uint32, c *Conn, group string) error {
	if idx, _ := m.Router.GroupLookup([]byte(group)); idx != 0 {
		if head, was := m.groups.Remove(idx, slot, c.groups); was {
			c.groups = head
			m.changed(slot)
			m.Router.GroupLeave(idx, m.Loop.Index)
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
		for _, g := range m.groups.Groups(c.groups) {
			groups = append(groups, m.Router.GroupName(g))
		}
	}
	count(groups, users)
}

// leave takes the connection out of the register and all groups.
func (m *membership) leave(slot uint32, c *Conn) {
	m.attend(m.Router.Presence.Exit, c, nil, m.users(slot, c))
	m.Router.Drop(m.handle(slot), c.users)
	c.users = 0
	m.mail.leave(slot)
	delete(m.logins, slot)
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
	command, move := "unbind", t.members.unbind
	if in {
		command, move = "bind", t.members.bind
	}
	if err = move(h.Slot(), c, group); err == nil && c.is(flagsTee) {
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
