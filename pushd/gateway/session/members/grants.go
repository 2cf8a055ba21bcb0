package members

import (
	"slices"
	"strings"
	"unique"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
)

// grant is the rights that one token gives a connection. Every logged-in user belongs to
// exactly one grant. A right is always checked against a single grant, so two tokens never
// add up to a right that neither has. The connection ends when its earliest grant expires.
//
// Most connections have one token and one user, and neither info nor the right to publish. No grant is stored for them: grantsOf
// derives it from the record, the user, the binds and sid claims and the origins of the memberships.
//
//handover:checked
type grant struct {
	subject   string          `handover:"via Grants"`
	users     []string        `handover:"via Grants"` // logged in with this token
	groups    []string        `handover:"via Grants"` // the claim, whether the connection is in them or not
	binds     patterns        `handover:"via Grants"`
	publishes patterns        `handover:"via Grants"`
	info      string          `handover:"via Grants"` // of the subject
	logins    []string        `handover:"via Grants"`
	anyLogin  bool            `handover:"via Grants"`
	sid       push.Login      `handover:"via Grants"`
	expires   uint32          `handover:"via Grants"` // s of the clock, or never
	token     auth.Credential `handover:"via Grants"`
}

// patterns is a binds claim, one pattern a line, interned because most tokens have the same.
// The zero value stands for a token without the claim.
type patterns = unique.Handle[string]

func patternsOf(binds []string) (p patterns) {
	if binds != nil {
		p = unique.Make(strings.Join(binds, "\n"))
	}
	return p
}

func (g *grant) mayLogin(user string) bool {
	if user == g.subject || slices.Contains(g.logins, user) {
		return true
	}
	return g.anyLogin && !strings.HasPrefix(user, push.CheckUser)
}

func (m *Set) newGrant(id auth.Identity, users []string) grant {
	return grant{subject: id.Users[0], users: users, groups: slices.Clone(id.Groups), binds: patternsOf(id.Binds),
		publishes: patternsOf(id.Publishes), info: id.Info,
		logins: slices.Concat(id.Users[1:], id.Logins), anyLogin: id.AnyLogin, sid: id.Login, token: id.Credential, expires: m.conns.Deadline(id.Expires)}
}

// Permit records the rights of the token that opens a connection.
func (m *Set) Permit(slot uint32, c *conn.Conn, id auth.Identity) {
	m.tokens[slot].Credential = id.Credential
	if m.access.Verifier == nil {
		return
	}
	m.conns.Changed(slot)
	c.SetExpiry(m.conns.Deadline(id.Expires))
	switch {
	case len(id.Users) > 1 || len(id.Logins) > 0 || id.AnyLogin || id.Publishes != nil || id.Info != "":
		m.grants[slot] = []grant{m.newGrant(id, slices.Clone(id.Users))}
	default:
		m.storeClaims(slot, patternsOf(id.Binds), id.Login)
	}
}

// storeClaims keeps the claims that grantsOf cannot derive, for a connection without stored grants.
func (m *Set) storeClaims(slot uint32, binds patterns, sid push.Login) {
	if binds != (patterns{}) {
		m.binds[slot] = binds
	}
	if sid != 0 {
		m.sids[slot] = sid
	}
}

// grantsOf returns the grants of a connection, oldest first. Changes go through setGrants.
func (m *Set) grantsOf(slot uint32, c *conn.Conn) []grant {
	if stored, ok := m.grants[slot]; ok {
		return stored
	}
	g := grant{users: m.conns.Users(slot), binds: m.binds[slot], sid: m.sids[slot], token: m.tokens[slot].Credential, expires: c.Expiry()}
	if len(g.users) > 0 {
		g.subject = g.users[0]
	}
	for idx, origin := range m.groups.Origins(c.Groups) {
		if origin&router.ByToken != 0 {
			g.groups = append(g.groups, m.node.Router.GroupName(idx))
		}
	}
	return []grant{g}
}

// storeGrants keeps the grants of a connection in full.
func (m *Set) storeGrants(slot uint32, grants []grant) {
	m.grants[slot] = grants
	delete(m.binds, slot)
	delete(m.sids, slot)
	m.conns.Changed(slot)
}

// setGrants makes these the grants of a connection, and stores none if grantsOf can derive them.
func (m *Set) setGrants(slot uint32, c *conn.Conn, grants []grant) {
	m.storeGrants(slot, grants)
	end := uint32(conn.Never)
	for i := range grants {
		end = min(end, grants[i].expires)
	}
	c.SetExpiry(end)
	g := &grants[0]
	if len(grants) > 1 || len(g.logins) > 0 || g.anyLogin || g.publishes != (patterns{}) || g.info != "" || !slices.Equal(g.users, []string{g.subject}) {
		return
	}
	joined := m.GroupNames(c)
	if slices.ContainsFunc(g.groups, func(name string) bool { return !slices.Contains(joined, name) }) {
		return
	}
	delete(m.grants, slot)
	m.storeClaims(slot, g.binds, g.sid)
	m.tokens[slot].Credential = g.token
}

// mayBind reports whether a token of the connection lets the client join a group by itself.
func (m *Set) mayBind(slot uint32, c *conn.Conn, group string) bool {
	if m.access.Verifier == nil {
		return true
	}
	if grants, ok := m.grants[slot]; ok {
		return m.anyAllows(grants, group)
	}
	g := grant{binds: m.binds[slot]}
	if m.node.Apps.Any() {
		g.users = m.conns.Users(slot)
	}
	return m.allows(&g, group)
}

func (m *Set) anyAllows(grants []grant, group string) bool {
	return slices.ContainsFunc(grants, func(g grant) bool { return m.allows(&g, group) })
}

// allows applies the binds claim. A token without it opens the groups that belong to the
// application of one of its own users, or like that user to no application.
func (m *Set) allows(g *grant, group string) bool {
	if m.access.IsPublic(group) {
		return true
	}
	if g.binds != (patterns{}) {
		return auth.MayBind(strings.SplitSeq(g.binds.Value(), "\n"), group)
	}
	return m.node.Knobs.GroupsOpen.Get() && (!m.node.Apps.Any() ||
		slices.ContainsFunc(g.users, func(user string) bool { return m.node.Apps.Of(user) == m.node.Apps.Of(group) }))
}

// review leaves the groups for which the connection has no reason any more, and returns them.
// A membership that a back end ordered outlives the order, but does not record its user: after
// a logout it stays only if an order or a subscription of a remaining user names the group.
func (m *Set) review(slot uint32, c *conn.Conn, grants []grant, loggedOut bool) (left []string) {
	var assigned []string
	for _, user := range m.conns.Users(slot) {
		assigned = slices.Concat(assigned, m.node.Router.Revocations.Groups(user), m.positions.Stored().FollowedGroups(user))
	}
	for idx, was := range m.groups.Origins(c.Groups) {
		name, now := m.node.Router.GroupName(idx), router.Origin(0)
		if slices.ContainsFunc(grants, func(g grant) bool { return slices.Contains(g.groups, name) }) {
			now |= router.ByToken
		}
		if was&router.ByClient != 0 && m.anyAllows(grants, name) {
			now |= router.ByClient
		}
		if was&router.ByPass != 0 && m.keepsPass(slot, c, name) {
			now |= router.ByPass
		}
		if was&router.ByBackEnd != 0 && !loggedOut || slices.Contains(assigned, name) {
			now |= router.ByBackEnd
		}
		m.groups.SetOrigin(idx, c.Groups, now)
		if (was == router.ByBackEnd) != (now == router.ByBackEnd) {
			m.positions.Stored().ReasonChanged(slot, c)
		}
		if now == 0 {
			left = append(left, name)
		}
	}
	for _, name := range left {
		_ = m.Unbind(slot, c, name) // it is a member
	}
	return left
}

// withoutUsers takes users out of their grants.
func withoutUsers(grants []grant, users ...string) []grant {
	for i := range grants {
		grants[i].users = slices.DeleteFunc(grants[i].users, func(u string) bool { return slices.Contains(users, u) })
	}
	return grants
}

// inUse drops the grants without users. If no user is left, the newest grant stays, so that
// the connection still expires and the client may log in again.
func inUse(grants []grant) []grant {
	newest := grants[len(grants)-1]
	grants = slices.DeleteFunc(grants, func(g grant) bool { return len(g.users) == 0 })
	if len(grants) == 0 {
		return []grant{newest}
	}
	return grants
}
