package session

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"slices"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// A connection counts for the application of the user that it came as.

func (r *records) enterApp(c *Conn, user string) {
	if a := r.Apps.Of(user); a != nil {
		c.queue.App = a.ID
		a.Conns.Add(1)
	}
}

func (r *records) leaveApp(c *Conn) {
	if a := r.Apps.At(c.queue.App); a != nil {
		c.queue.App = 0
		a.Conns.Add(-1)
	}
}

// appFull refuses a user whose application has all the connections that it may.
func (h *handshakes) appFull(slot uint32, r *wire.Request, user string) bool {
	a := h.Apps.Of(user)
	if a == nil || a.Conns.Load() < cmp.Or(a.ConnsMax.Get(), math.MaxInt64) {
		return false
	}
	a.Full.Add(1)
	h.reject(slot, push.CloseAppFull, &wire.HTTPError{Status: http.StatusTooManyRequests, Code: push.CloseAppFull.String(), RetryAfter: h.retryAfter(),
		Message: "this application has too many connections on this node: try again later, or ask the operator to raise the knob " + a.ConnsMax.Name()}, r)
	return true
}

// up passes data on for the user that the command names, or the first login.
func (s *commands) up(slot uint32, c *Conn, cmd *protocol.Command) (code string, err error) {
	h := s.handle(slot)
	users := s.Router.Users(h, c.users)
	slices.Reverse(users)
	if at := slices.Index(users, cmd.User); at > 0 {
		users[0], users[at] = users[at], users[0]
	} else if at < 0 && cmd.User != "" {
		return "login", fmt.Errorf("user %q is not logged in on this connection", cmd.User)
	}
	if len(users) > 0 {
		a := s.Apps.Of(users[0])
		users = slices.DeleteFunc(users, func(u string) bool { return s.Apps.Of(u) != a }) // no business of its back end
		if a != nil {
			if !a.Up.Open(s.Loop.Now()) {
				return "busy", fmt.Errorf("clients of this application send more than %s allows: try again later", a.Up.Max.Name())
			}
			a.Up.Take()
		}
	}
	return s.Uplink(users, h.String(), cmd.Data, cmd.Ref)
}
