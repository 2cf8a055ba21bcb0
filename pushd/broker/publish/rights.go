package publish

import (
	"net/http"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/control/access"
)

// mayReach refuses a message to somebody whom the token does not cover.
func mayReach(g *access.Grant, m *Send) error {
	switch {
	case g == nil:
		return nil
	case m.User.given():
		return g.NeedUser(view(m.User.Val))
	case m.Group.given():
		return g.NeedGroup(view(m.Group.Val))
	case len(m.Users) == 0:
		return g.NeedAll()
	}
	for i := range m.Users {
		if err := g.NeedUser(view(m.Users[i].Val)); err != nil {
			return err
		}
	}
	return nil
}

// admit is mayReach, and refuses a message whole if one of its applications is over its pace.
func (p *Publisher) admit(g *access.Grant, m *Send) error {
	if err := mayReach(g, m); err != nil || len(p.Apps) == 0 {
		return err
	}
	to, now := m.Users, p.Clock()
	if len(to) == 0 {
		to = []Text{m.User, m.Group}
	}
	for i := range to {
		if a := p.Apps.Of(view(to[i].Val)); a != nil && !a.Publish.Open(now) {
			return &pushdapi.Error{Status: http.StatusTooManyRequests, Code: "app_rate",
				Message: "application " + a.Name + " publishes too fast: send it again later, or raise the knob " + a.Publish.Max.Name()}
		}
	}
	for i := range to {
		if a := p.Apps.Of(view(to[i].Val)); a != nil {
			a.Publish.Take()
		}
	}
	return nil
}
