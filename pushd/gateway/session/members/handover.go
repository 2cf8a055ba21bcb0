package members

import (
	"fmt"
	"slices"
	"strings"
	"unique"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// HandOver describes the users, groups and rights of a connection. Binds, Logins and AnyUser hold the
// oldest grant, for builds that know only one.
func (m *Set) HandOver(slot uint32, c *conn.Conn, d *handover.Conn) {
	d.Users = m.conns.Users(slot)
	slices.Reverse(d.Users)
	for idx, origin := range m.groups.Origins(c.Groups) {
		d.Groups, d.Origins = append(d.Groups, m.node.Router.GroupName(idx)), append(d.Origins, byte(origin))
	}
	slices.Reverse(d.Groups)
	slices.Reverse(d.Origins)
	d.Binds, d.Seats = textOf(m.binds[slot]), m.rooms.HandOver(slot)
	d.SID = uint64(m.sids[slot])
	d.Issued, d.Key = m.tokens[slot].Issued, uint64(m.tokens[slot].Key)
	for _, g := range m.grants[slot] {
		d.Grants = append(d.Grants, handover.Grant{Subject: g.subject, Users: g.users, Groups: g.groups, Binds: textOf(g.binds),
			Logins: g.logins, AnyUser: g.anyLogin, Expires: g.expires, Publishes: textOf(g.publishes), Info: g.info, SID: uint64(g.sid),
			Issued: g.token.Issued, Key: uint64(g.token.Key)})
	}
}

func textOf(p patterns) *string {
	if p == (patterns{}) {
		return nil
	}
	return new(p.Value())
}

func patternsIn(text *string) (p patterns) {
	if text != nil {
		p = unique.Make(strings.Clone(*text))
	}
	return p
}

// takeOverRights restores the rights of a connection whose users and groups are in place.
func (m *Set) takeOverRights(slot uint32, c *conn.Conn, d *handover.Conn) {
	m.tokens[slot].Credential = auth.Credential{Issued: d.Issued, Key: auth.KeyID(d.Key)}
	switch {
	case m.access.Verifier == nil:
		return
	case len(d.Grants) > 0:
		for _, g := range d.Grants {
			m.grants[slot] = append(m.grants[slot], grant{subject: g.Subject, users: g.Users, groups: g.Groups, binds: patternsIn(g.Binds),
				logins: g.Logins, anyLogin: g.AnyUser, expires: g.Expires, publishes: patternsIn(g.Publishes), info: g.Info, sid: push.Login(g.SID),
				token: auth.Credential{Issued: g.Issued, Key: auth.KeyID(g.Key)}})
		}
	default:
		m.storeClaims(slot, patternsIn(d.Binds), push.Login(d.SID))
	}
}

// TakeOver restores the users, groups and rights of a connection.
func (m *Set) TakeOver(slot uint32, c *conn.Conn, d *handover.Conn) (err error) {
	for _, u := range d.Users {
		c.Users, err = m.node.Router.Resume(u, m.conns.Handle(slot), c.Users)
		if err != nil {
			return err
		}
	}
	for i, g := range d.Groups {
		idx, err := m.node.Router.GroupJoin(g, m.loop.Index)
		if err != nil {
			return fmt.Errorf("group %q: %w", g, err)
		}
		m.node.Router.GroupInherited(idx)
		c.Groups, _ = m.groups.Add(idx, slot, c.Groups)
		if i < len(d.Origins) {
			m.groups.SetOrigin(idx, c.Groups, router.Origin(d.Origins[i]))
		}
	}
	m.takeOverRights(slot, c, d)
	err = m.rooms.TakeOver(slot, d.Seats)
	m.attendAll(slot, c, true)
	m.staleKeys = m.staleKeys || m.LacksKey(slot, c, false)
	return err
}
