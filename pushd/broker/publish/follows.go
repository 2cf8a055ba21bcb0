package publish

import (
	"errors"
	"net/http"
	"path"
	"slices"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/control/access"
	"github.com/pushfleet/pushfleet/pushd/store/inbox"
)

// serveFollows tells which groups a user follows. Another node asks that when it has changed them.
func (p *Publisher) serveFollows(w http.ResponseWriter, r *http.Request, user string) {
	if asksForItself(r) && p.Inbox != nil && len(p.Router.Sessions(user)) > 0 {
		groups, _ := p.Inbox.Follow(r.Context(), user, "", false) // changes nothing, and waits until this node knows
		p.joined(user, groups)
	}
	if p.keeps(w) {
		groups := append([]string{}, p.Inbox.Follows(user)...)
		slices.Sort(groups)
		answer(w, http.StatusOK, pushdapi.Follows{Groups: p.visibleGroups(access.From(r.Context()), groups, user)})
	}
}

func (p *Publisher) follow(w http.ResponseWriter, r *http.Request, user, group string) {
	if !p.keeps(w) {
		return
	}
	groups, err := p.Inbox.Follow(r.Context(), user, group, r.Method == http.MethodPut)
	switch {
	case errors.Is(err, inbox.ErrFollows):
		refuse(w, http.StatusConflict, "follows", err.Error())
	case err != nil:
		refuseStore(w)
	default:
		p.joined(user, groups)
		if p.Others != nil {
			p.Others.Ask(r.Context(), "GET "+path.Dir(r.URL.EscapedPath()))
		}
		groups = append([]string{}, groups...)
		slices.Sort(groups)
		answer(w, http.StatusOK, pushdapi.Follows{Groups: p.visibleGroups(access.From(r.Context()), groups, user)})
	}
}

// joined waits until the connections of a user here get what is sent to the groups that it follows.
func (p *Publisher) joined(user string, groups []string) {
	all := p.Router.Sessions(user)
	if len(all) == 0 || p.Sessions == nil {
		return
	}
	for _, h := range all {
		_, _ = p.Sessions.Describe(h) // its loop has done what it was told before
	}
	p.announce(groups...)
}
