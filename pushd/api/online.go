package api

import (
	"context"
	"errors"
	"net/http"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/access"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// Locator is the other nodes; see fleet.Fleet.Locate.
type Locator interface {
	Locate(ctx context.Context, users []string) (online []bool, unanswered []string, known bool)
}

// onlineBodyMax leaves room for the longest names, with escapes.
const onlineBodyMax = 2 << 20

// serveOnline says which of some users are connected to any node.
func (p *Server) serveOnline(w http.ResponseWriter, r *http.Request, _ names) {
	var query pushdapi.OnlineQuery
	r.Body = http.MaxBytesReader(w, r.Body, onlineBodyMax)
	err := readJSON(r, &query)
	if err == nil {
		err = checkOnlineQuery(access.From(r.Context()), query.Users)
	}
	if refusal, ok := errors.AsType[*pushdapi.Error](err); ok {
		access.Refuse(w, refusal)
		return
	}
	if err != nil {
		refuse(w, http.StatusBadRequest, "bad_field", err.Error())
		return
	}
	online, unanswered, known := p.locate(r.Context(), query.Users)
	if !known {
		w.Header().Set("Retry-After", "1")
		refuse(w, http.StatusServiceUnavailable, busyCode, "this node has not reached the other nodes yet; try again")
		return
	}
	result := pushdapi.OnlineUsers{Online: []string{}, UnansweredNodes: unanswered}
	listed := map[string]bool{}
	for i, user := range query.Users {
		if online[i] && !listed[user] {
			listed[user] = true
			result.Online = append(result.Online, user)
		}
	}
	answer(w, http.StatusOK, result)
}

func checkOnlineQuery(g *access.Grant, users []string) error {
	if users == nil || len(users) > pushdapi.OnlineUsersMax {
		return message.BadField(`give at most %d users, as in {"users":["ann"]}`, pushdapi.OnlineUsersMax)
	}
	for _, user := range users {
		if !push.GoodName(user, push.UserIDMax) || push.LooksLikePattern(user) {
			return message.BadField("%.40q is not the name of one user, which has 1 to %d bytes, and is no pattern", user, push.UserIDMax)
		}
		if err := g.NeedUser(user); err != nil {
			return err
		}
	}
	return nil
}

func (p *Server) locate(ctx context.Context, users []string) (online []bool, unanswered []string, known bool) {
	if p.Locator != nil {
		return p.Locator.Locate(ctx, users)
	}
	for _, user := range users {
		online = append(online, p.broker.Router.Present(user))
	}
	return online, nil, true
}
