package api

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/access"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// serveFollows lists the groups that a user follows. Another node sends this request after changing them, if it
// does not know where the user is connected.
func (p *Server) serveFollows(w http.ResponseWriter, r *http.Request, user string) {
	switch {
	case !p.keeps(w):
	case isFromNode(r): // the other node reads no more than the status
		if err := p.broker.RefreshFollows(r.Context(), user); err != nil {
			refuseStore(w)
		} else {
			p.answerFollows(w, r, user, p.broker.Inbox.Follows(user))
		}
	default:
		if groups, err := p.broker.Inbox.Following(r.Context(), user); err != nil {
			refuseStore(w)
		} else {
			p.answerFollows(w, r, user, groups)
		}
	}
}

func (p *Server) answerFollows(w http.ResponseWriter, r *http.Request, user string, groups []string, unanswered ...string) {
	groups = append([]string{}, groups...)
	slices.Sort(groups)
	answer(w, http.StatusOK, pushdapi.Follows{Groups: p.visibleGroups(access.From(r.Context()), groups, user), UnansweredNodes: unanswered})
}

// followAll makes a user follow all groups in the body, or none of them.
func (p *Server) followAll(w http.ResponseWriter, r *http.Request, n names) {
	var order struct {
		Groups []string `json:"groups"`
	}
	limit := p.broker.Knobs.BodyBytes.Get()
	r.Body = http.MaxBytesReader(w, r.Body, limit)
	err := readJSON(r, &order)
	if err == nil {
		err = checkFollows(access.From(r.Context()), n.user, order.Groups)
	}
	switch err.(type) {
	case nil:
		p.follow(w, r, n.user, order.Groups, true)
	case bodyError:
		refuseBody(w, err, limit)
	case *message.Error:
		refuse(w, http.StatusBadRequest, codeOf(err), err.Error())
	default:
		access.Refuse(w, err)
	}
}

func checkFollows(g *access.Grant, user string, groups []string) error {
	if groups == nil || len(groups) > store.FollowsMax {
		return message.BadField("the field groups must list at most %d groups", store.FollowsMax)
	}
	for _, group := range groups {
		switch {
		case !push.GoodName(group, push.GroupIDMax) || !push.GoodName(user, push.UserIDMax):
			return message.BadField("group and user names must have 1 to %d bytes of UTF-8 without control characters", push.GroupIDMax)
		case push.LooksLikePattern(group):
			return message.BadField("%.60q %s", group, push.NoPattern)
		}
		if err := g.NeedGroup(group); err != nil {
			return err
		}
	}
	return nil
}

// hasRevocations waits for a node that is behind. Such a node would show deleted messages, and a removal that it does
// not lift would keep a follower out of the group.
func (p *Server) hasRevocations(ctx context.Context) bool {
	const waitMax = 3 * time.Second
	ctx, cancel := context.WithTimeout(ctx, waitMax)
	defer cancel()
	if p.AwaitRevocations != nil {
		p.AwaitRevocations(ctx)
	}
	return ctx.Err() == nil
}

// liftRemovals lifts a user's removals from some groups, and returns the nodes that have not confirmed that.
func (p *Server) liftRemovals(r *http.Request, user string, groups []string) (unanswered []string, ok bool) {
	for _, group := range groups {
		if _, removed := p.broker.Router.Revocations.Removal(user, group); !removed {
			continue
		}
		var lifted pushdapi.Moved
		text := p.serveItself(r.Context(), http.MethodDelete, "/v1/groups/"+url.PathEscape(group)+"/removals/"+url.PathEscape(user))
		if json.Unmarshal(text, &lifted) != nil {
			return nil, false
		}
		unanswered = append(unanswered, lifted.UnansweredNodes...)
	}
	return unanswered, true
}

// follow adds follows, or removes a single one.
func (p *Server) follow(w http.ResponseWriter, r *http.Request, user string, changed []string, in bool) {
	if !p.keeps(w) {
		return
	}
	var unanswered []string
	if in {
		if !p.hasRevocations(r.Context()) {
			w.Header().Set("Retry-After", "1")
			refuse(w, http.StatusServiceUnavailable, "busy", "this node has yet to copy the revocations from its fleet; repeat the request")
			return
		}
		var ok bool
		if unanswered, ok = p.liftRemovals(r, user, changed); !ok {
			refuseDisk(w)
			return
		}
	}
	groups, err := p.broker.Follow(r.Context(), user, changed, in)
	var unrecorded error
	if err == nil && !in {
		unanswered, unrecorded = p.recordUnfollow(r, user, changed[0])
	}
	switch {
	case errors.Is(err, store.ErrFollows), errors.Is(err, store.ErrOtherShard):
		refuse(w, http.StatusConflict, "follows", err.Error())
	case err != nil:
		refuseStore(w)
	case errors.Is(unrecorded, revocation.ErrFull):
		refuse(w, http.StatusServiceUnavailable, push.DropMemory.String(), "the follow has ended, but a restore could bring it back: "+unrecorded.Error())
	case unrecorded != nil:
		refuseDisk(w)
	default:
		unanswered = append(unanswered, p.spreadFollows(r, user)...)
		slices.Sort(unanswered)
		p.answerFollows(w, r, user, groups, slices.Compact(unanswered)...)
	}
}

// spreadFollows waits until the other nodes have applied a change, and returns the nodes that may not have. Until
// they have, the user's connections there can pass a message to the group.
func (p *Server) spreadFollows(r *http.Request, user string) (unanswered []string) {
	if p.Others == nil || p.broker.Inbox.Spread(r.Context(), user) {
		return nil
	}
	answers, unanswered := p.Others.Ask(r.Context(), "GET /v1/users/"+url.PathEscape(user)+"/groups")
	for node, answer := range answers {
		if len(answer) == 0 {
			unanswered = append(unanswered, node)
		}
	}
	slices.Sort(unanswered)
	return unanswered
}
