package members

import "github.com/pushfleet/pushfleet/pushd/gateway/session/conn"

// LoginAuthorized logs in a user whom a dialect has authorized. The connection gets no grant.
func (s *Logins) LoginAuthorized(slot uint32, c *conn.Conn, user string) error {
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
