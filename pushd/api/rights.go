package api

import (
	"github.com/pushfleet/pushfleet/pushd/api/access"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// mayReach returns an error if the token does not cover all receivers of a message.
func mayReach(g *access.Grant, m *message.Message) error {
	switch {
	case g == nil:
		return nil
	case m.User.Given():
		return g.NeedUser(m.User.View())
	case m.Group.Given():
		return g.NeedGroup(m.Group.View())
	case len(m.Users)+len(m.Groups) == 0:
		return g.NeedAll()
	}
	for i := range m.Groups {
		if err := g.NeedGroup(m.Groups[i].View()); err != nil {
			return err
		}
	}
	for i := range m.Users {
		if err := g.NeedUser(m.Users[i].View()); err != nil {
			return err
		}
	}
	return nil
}
