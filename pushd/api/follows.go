package api

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"path"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/access"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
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

func (p *Server) follow(w http.ResponseWriter, r *http.Request, user, group string) {
	if !p.keeps(w) {
		return
	}
	in := r.Method == http.MethodPut
	var unanswered []string
	if _, removed := p.broker.Router.Revocations.Removal(user, group); in && removed {
		var lifted pushdapi.Moved
		text := p.serveItself(r.Context(), http.MethodDelete, "/v1/groups/"+url.PathEscape(group)+"/removals/"+url.PathEscape(user))
		if json.Unmarshal(text, &lifted) != nil {
			refuseDisk(w)
			return
		}
		unanswered = lifted.UnansweredNodes
	}
	groups, err := p.broker.Follow(r.Context(), user, group, in)
	var unrecorded error
	if err == nil && !in {
		unanswered, unrecorded = p.recordUnfollow(r, user, group)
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
	answers, unanswered := p.Others.Ask(r.Context(), "GET "+path.Dir(r.URL.EscapedPath()))
	for node, answer := range answers {
		if len(answer) == 0 {
			unanswered = append(unanswered, node)
		}
	}
	slices.Sort(unanswered)
	return unanswered
}
