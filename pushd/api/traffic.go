package api

import (
	"context"
	"net/http"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushd/api/access"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/meter/traffic"
)

// jobToken stands for the token of a job in the history.
const jobToken = "(job)"

// tokenName is the name under which a caller's traffic is counted.
func tokenName(g *access.Grant) string {
	if g == nil || g.Name == "" {
		return traffic.NoToken
	}
	return g.Name
}

// eventAge is how old a caller's events may be at their publish.
func eventAge(g *access.Grant) time.Duration {
	if g == nil {
		return keeperapi.EventAgeDefault
	}
	return g.EventAge()
}

// countRefusal counts a call that has been answered, if the answer was a refusal.
func countRefusal(ctx context.Context, w http.ResponseWriter) {
	if code := w.Header()[access.CodeHeader]; len(code) > 0 {
		traffic.From(ctx).Refused(tokenName(access.From(ctx)), code[0], w.Header().Get(access.MessageHeader))
	}
}

// reportRefusal calls OnRefusal. A message to several applications counts for the first.
func (p *Server) reportRefusal(g *access.Grant, m *message.Message, err error) {
	if p.OnRefusal == nil {
		return
	}
	if codeOf(err) == "app_rate" { // publishers retry, so the users may still get the message
		p.OnRefusal(tokenName(g), p.broker.FirstApp(m), nil)
		return
	}
	var users []string
	if m.User.Given() {
		users = append(users, string(m.User.Val))
	}
	for _, user := range m.Users[:min(len(m.Users), int(p.broker.Knobs.UsersMax.Get()))] {
		users = append(users, string(user.Val))
	}
	p.OnRefusal(tokenName(g), p.broker.FirstApp(m), users)
}
