package members

import (
	"errors"

	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
)

// LoginAuthorized logs in a user whom a dialect has authorized. The connection gets no grant.
func (s *Logins) LoginAuthorized(slot uint32, c *conn.Conn, user string) error {
	err := s.node.Router.Revocations.Check(user, 0, s.members.tokens[slot].Issued)
	if errors.Is(err, revocation.ErrRevoked) { // only a new connection needs a new signature
		s.closeIf(slot, c, err)
		return err
	}
	if err := s.addUser(slot, c, user, ""); err != nil {
		return err
	}
	if c.Is(conn.FlagsTee) {
		s.tee.Login(slot, c, nil, []string{user})
	}
	return nil
}

// alias adds or removes a member's name as an alias. Only in a dialect is that name also the user's.
func (m *Set) alias(slot uint32, c *conn.Conn, member string, add bool) {
	switch {
	case !c.Queue.Dialect:
	case add:
		m.node.Router.Aliases.Add(member, m.conns.Handle(slot))
	default:
		m.node.Router.Aliases.Remove(member, m.conns.Handle(slot))
	}
}

// PermitDialect notes when a dialect's connection has opened. Its signatures name the connection, so they are no older.
func (m *Set) PermitDialect(slot uint32) { m.tokens[slot].Credential = auth.IssuedNow() }
