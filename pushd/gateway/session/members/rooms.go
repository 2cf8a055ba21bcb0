package members

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/rooms"
)

// Join executes a bind command, apart from its Resume. code is for the client if there is an error.
func (m *Set) Join(slot uint32, c *conn.Conn, cmd *protocol.Command) (code string, err error) {
	return m.join(slot, c, cmd, rooms.LastIfAny)
}

// join gives a new member the last value as usual says, unless the command asks for it.
func (m *Set) join(slot uint32, c *conn.Conn, cmd *protocol.Command, usual rooms.Last) (code string, err error) {
	group, pass, origin := cmd.Group, cmd.Pass, router.ByPass
	if err := cmp.Or(m.access.CheckProtected(c, protocol.UseJoin, group), m.access.CheckUnsigned(c, group)); err != nil {
		return "forbidden", err
	}
	if push.LooksLikePattern(group) {
		return "group", fmt.Errorf("%q %s", group, push.NoPattern)
	}
	if cmd.Token != "" {
		pass, err = m.passOf(slot, c, group, cmd.Token)
		if needsKeys(err) {
			return string(auth.CodeKeys), err
		} else if err != nil {
			return "forbidden", fmt.Errorf("the subscription token was rejected: %w", err) // no removal: the next token may pass
		}
	} else if pass != nil { // a dialect's signature names the connection, so it is no older
		pass = new(*pass)
		pass.Issued = m.tokens[slot].Issued
	}
	switch {
	case pass != nil:
	case m.mayBind(slot, c, group):
		origin = router.ByClient
	case m.In(c, group): // it only asks for more
		origin = 0
	default:
		origin = m.assignedBy(slot, c, group)
		if origin != 0 {
			break
		}
		return "forbidden", notAllowed{fmt.Errorf("no subscription token was sent, and the token of this connection does not allow group %q: its binds claim must include the group", group)}
	}
	if cmd.Members && c.Is(conn.FlagGuest) {
		return "forbidden", errors.New("guests get no member list: connect with a token")
	}
	if cmd.Members && !m.hasPresence(group) {
		return "no_presence", fmt.Errorf("group %q has no member list: give it presence = true in the configuration item groups, or add it to the node's --presence-groups", group)
	}
	if (cmd.Public || c.Is(conn.FlagGuest)) && m.node.Router.InReserve(group) { // or anybody could keep all applications from creating groups
		return "group", errors.New("the node has too many groups to create another public group; raise the knob groups.max")
	}
	if c.Queue.Dialect && pass != nil && pass.Member != "" {
		m.alias(slot, c, pass.Member, true) // first, so that a concurrent ban either is seen here or finds the connection
		defer m.alias(slot, c, pass.Member, false)
		record := m.node.Router.Revocations
		if removal, ok := record.Removal(pass.Member, group); ok && pass.Issued < removal.Stamp || record.Check(pass.Member, 0, pass.Issued) != nil {
			return "forbidden", errors.New("a back end has banned this user, removed them from the group, or changed their rights since the connection was opened")
		}
	}
	fresh, err := m.add(slot, c, group, origin, pass)
	switch {
	case err != nil:
		return "group", err
	case fresh && pass != nil:
		m.rooms.SetPass(slot, group, *pass)
		fallthrough
	case fresh:
		m.attend(slot, c, group, true)
	case pass != nil:
		m.changePass(slot, c, group, *pass)
	}
	if cmd.Members {
		m.rooms.SendList(slot, group)
	}
	reopened := m.rooms.Reopen(slot, group)
	if cmd.Last {
		m.rooms.SendLast(slot, group, rooms.LastOrMiss)
	} else if fresh || reopened {
		m.rooms.SendLast(slot, group, usual)
	}
	return "", nil
}

// assignedBy returns the reasons for which a new connection with the same tokens would start in a group. A client
// that has left such a group may join it again.
func (m *Set) assignedBy(slot uint32, c *conn.Conn, group string) (origin router.Origin) {
	if slices.ContainsFunc(m.grantsOf(slot, c), func(g grant) bool { return slices.Contains(g.groups, group) }) {
		origin |= router.ByToken
	}
	for _, user := range m.conns.Users(slot) {
		if slices.Contains(m.node.Router.Revocations.Groups(user), group) || slices.Contains(m.positions.Stored().FollowedGroups(user), group) {
			origin |= router.ByBackEnd
		}
	}
	return origin
}

// Release is like Unbind, but a follower loses only its pass and member list. All groups share one position in the
// store, so a follower that left would acknowledge this group's messages without receiving them.
func (m *Set) Release(slot uint32, c *conn.Conn, group string) error {
	if !m.In(c, group) || !m.positions.Stored().Follows(slot, group) {
		return m.Unbind(slot, c, group)
	}
	if m.rooms.Pass(slot, group) != (protocol.Pass{}) {
		m.changePass(slot, c, group, protocol.Pass{})
	}
	m.rooms.Release(slot, group)
	m.positions.Logs().Restate(slot, c, group)
	return nil
}

// In reports whether a connection is in a group.
func (m *Set) In(c *conn.Conn, group string) bool {
	idx, _ := m.node.Router.GroupLookup([]byte(group))
	return m.groups.Origin(idx, c.Groups) != 0
}

func needsKeys(err error) bool {
	refused, ok := errors.AsType[*auth.Error](err)
	return ok && refused.Code == auth.CodeKeys
}

// passOf checks a subscription token.
func (m *Set) passOf(slot uint32, c *conn.Conn, group, token string) (*protocol.Pass, error) {
	if m.verify == nil {
		return nil, errors.New("this node has no keys to verify tokens; join without a token")
	}
	s, err := m.verify(token, 0)
	if needsKeys(err) {
		s, err = m.verify(token, loginKeysAge)
	}
	h := m.conns.Handle(slot)
	switch {
	case err != nil:
		return nil, err
	case s.Group != group:
		return nil, errors.New("its \"join\" claim names another group")
	case !slices.Contains(m.node.Router.Users(h, c.Users), s.User):
		return nil, errors.New("its \"for\" claim does not name a user of this connection")
	case s.Conn != "" && s.Conn != push.ConnID{Epoch: m.node.Epoch, Handle: h}.String():
		return nil, errors.New("its \"conn\" claim names another connection")
	}
	if err := m.node.Router.Revocations.Check(s.User, 0, s.Issued); err != nil {
		return nil, err
	}
	return &protocol.Pass{Issued: s.Issued, Key: uint64(s.Key), Member: cmp.Or(s.Member, s.User), Info: cmp.Or(s.Info, m.infoOf(slot, cmp.Or(s.Member, s.User))), Publish: s.Publish, User: s.User}, nil
}

// changePass replaces the pass of a member. Its name stays listed, because a leave takes some seconds.
func (m *Set) changePass(slot uint32, c *conn.Conn, group string, p protocol.Pass) {
	m.attend(slot, c, group, false)
	m.rooms.SetPass(slot, group, p)
	m.attend(slot, c, group, true)
}

// keepsPass reports whether a connection's pass for a group is still valid, and takes it away if not.
func (m *Set) keepsPass(slot uint32, c *conn.Conn, group string) bool {
	user := m.rooms.Pass(slot, group).User
	keeps := user == "" || slices.Contains(m.conns.Users(slot), user)
	if !keeps {
		m.changePass(slot, c, group, protocol.Pass{})
	}
	return keeps
}

// attend counts a connection into a presence group or out of it: as the member of its pass, or else as its users.
func (m *Set) attend(slot uint32, c *conn.Conn, group string, in bool) {
	if m.hasPresence(group) {
		m.countConnection(slot, c, group, in)
	}
}

func (m *Set) countConnection(slot uint32, c *conn.Conn, group string, in bool) {
	if p := m.rooms.Pass(slot, group); p.Member != "" {
		m.count(group, p.Member, p.Info, in)
		m.alias(slot, c, p.Member, in)
		return
	}
	for _, user := range m.conns.Users(slot) {
		m.count(group, user, m.infoOf(slot, user), in)
	}
}

// attendAll is attend for all groups of a connection.
func (m *Set) attendAll(slot uint32, c *conn.Conn, in bool) {
	if m.anyPresence() {
		for _, group := range m.GroupNames(c) {
			m.attend(slot, c, group, in)
		}
	}
}

// attendUser counts one user of a connection into its presence groups or out of them.
func (m *Set) attendUser(slot uint32, c *conn.Conn, user, info string, in bool) {
	if !m.anyPresence() {
		return
	}
	for _, group := range m.GroupNames(c) {
		if m.hasPresence(group) && m.rooms.Member(slot, group) == "" {
			m.count(group, user, info, in)
		}
	}
}

func (m *Set) count(group, member, info string, in bool) {
	if in {
		m.node.Router.Presence.Enter(group, member, info)
	} else {
		m.node.Router.Presence.Exit(group, member)
	}
}

// infoOf returns the info claim of the token whose subject is a user.
func (m *Set) infoOf(slot uint32, user string) string {
	for _, g := range m.grants[slot] {
		if g.subject == user {
			return g.info
		}
	}
	return ""
}

// History executes the command of that name.
func (m *Set) History(slot uint32, c *conn.Conn, cmd *protocol.Command) (code string, err error) {
	if !m.In(c, cmd.Group) {
		return "forbidden", fmt.Errorf("this connection is not in group %q: join it before asking for its history", cmd.Group)
	}
	if !c.Protocol().Duplex { // the connection ends with the page
		return m.rooms.History(slot, cmd, 0)
	}
	return m.rooms.History(slot, cmd, m.positions.Stored().LiveAfter(slot))
}

// Publish executes the command of that name.
func (m *Set) Publish(slot uint32, c *conn.Conn, cmd *protocol.Command) (code string, err error) {
	if err := m.access.CheckProtected(c, protocol.UsePublish, cmd.Group); err != nil {
		return "forbidden", err
	}
	if !m.In(c, cmd.Group) {
		return "forbidden", fmt.Errorf("this connection is not in group %q: join it before publishing", cmd.Group)
	}
	from, allowed := m.author(slot, c, cmd.Group)
	if !allowed || from == "" && !m.rooms.Pass(slot, cmd.Group).Publish { // without an author it could pass for the back end
		return "forbidden", fmt.Errorf("no token of this connection allows publishing to group %q: the publishes claim must include the group", cmd.Group)
	}
	return m.rooms.Publish(slot, from, cmd)
}

// author returns the name under which a connection may publish to a group.
func (m *Set) author(slot uint32, c *conn.Conn, group string) (name string, allowed bool) {
	p := m.rooms.Pass(slot, group)
	if p.Publish || m.access.Verifier == nil {
		users := append([]string{""}, m.conns.Users(slot)...)
		return cmp.Or(p.Member, users[len(users)-1]), true // the first login is the last
	}
	for _, g := range m.grants[slot] {
		if g.publishes != (patterns{}) && len(g.users) > 0 && auth.MayBind(strings.SplitSeq(g.publishes.Value(), "\n"), group) {
			return cmp.Or(p.Member, g.users[0]), true
		}
	}
	return "", false
}
