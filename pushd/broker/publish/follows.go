package publish

import (
	"errors"
	"net/http"
	"path"
	"slices"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/control/access"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// serveFollows lists the groups that a user follows. Another node asks that when it has changed
// them and does not know where the user is.
func (p *Publisher) serveFollows(w http.ResponseWriter, r *http.Request, user string) {
	if asksForItself(r) && p.Inbox != nil && len(p.Router.Sessions(user)) > 0 {
		_, _ = p.Inbox.Follow(r.Context(), user, "", false) // changes nothing, and waits until this node knows
		p.Joined(user)
	}
	switch {
	case !p.keeps(w):
	case asksForItself(r): // the other node reads no more than the status
		p.answerFollows(w, r, user, p.Inbox.Follows(user))
	default:
		if groups, err := p.Inbox.Following(r.Context(), user); err != nil {
			refuseStore(w)
		} else {
			p.answerFollows(w, r, user, groups)
		}
	}
}

func (p *Publisher) answerFollows(w http.ResponseWriter, r *http.Request, user string, groups []string) {
	groups = append([]string{}, groups...)
	slices.Sort(groups)
	answer(w, http.StatusOK, pushdapi.Follows{Groups: p.visibleGroups(access.From(r.Context()), groups, user)})
}

func (p *Publisher) follow(w http.ResponseWriter, r *http.Request, user, group string) {
	if !p.keeps(w) {
		return
	}
	groups, err := p.Inbox.Follow(r.Context(), user, group, r.Method == http.MethodPut)
	switch {
	case errors.Is(err, store.ErrFollows):
		refuse(w, http.StatusConflict, "follows", err.Error())
	case err != nil:
		refuseStore(w)
	default:
		p.Joined(user)
		if p.Others != nil && !p.Inbox.Spread(r.Context(), user) {
			p.Others.Ask(r.Context(), "GET "+path.Dir(r.URL.EscapedPath()))
		}
		p.answerFollows(w, r, user, groups)
	}
}

// Joined waits until the connections of a user on this node get messages to the groups that the user follows.
func (p *Publisher) Joined(user string) {
	all := p.Router.Sessions(user)
	if len(all) == 0 || p.Sessions == nil {
		return
	}
	for _, h := range all {
		_, _ = p.Sessions.Describe(h) // its loop has done what it was told before
	}
	p.announce(p.Inbox.Follows(user)...)
}
