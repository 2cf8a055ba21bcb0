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
