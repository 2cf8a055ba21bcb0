package api

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/access"
)

// sinceMax limits ?since=.
const sinceMax = 366 * 24 * time.Hour

// serveEvents searches the history of all nodes for a message or a user.
func (p *Server) serveEvents(w http.ResponseWriter, r *http.Request, n names) {
	q, err := historyQuery(r.URL.Query(), n)
	if err != nil {
		refuse(w, http.StatusBadRequest, "bad_field", err.Error())
		return
	}
	grant := access.From(r.Context())
	if q.User != "" {
		if err := grant.NeedUser(q.User); err != nil {
			access.Refuse(w, err)
			return
		}
	}
	here, err := p.broker.History.Find(r.Context(), q)
	if err != nil {
		refuse(w, http.StatusServiceUnavailable, "busy", "the history search was cancelled; try again")
		return
	}
	here.Node = p.Node
	for i := range here.Events {
		here.Events[i].Node = p.Node
	}
	all := pushdapi.FleetHistory{Nodes: []pushdapi.NodeHistory{here}}
	if !q.Here {
		all.UnansweredNodes = everywhere(p, r, func(there *pushdapi.FleetHistory) { all.Nodes = append(all.Nodes, there.Nodes...) })
	}
	if grant != nil && !grant.All() {
		for i := range all.Nodes {
			all.Nodes[i].Events = p.visibleEvents(grant, all.Nodes[i].Events)
		}
	}
	answer(w, http.StatusOK, all)
}

func historyQuery(v url.Values, n names) (q pushdapi.HistoryQuery, err error) {
	q = pushdapi.HistoryQuery{ID: n.id, User: n.user, N: pushdapi.EventsDefault, Here: v.Get("here") == "1"}
	if n.id != "" {
		q.User = v.Get("user")
	}
	if len(q.ID) > push.IDMax || len(q.User) > push.UserIDMax {
		return q, fmt.Errorf("message IDs and user names can have at most %d bytes", push.IDMax)
	}
	if text := v.Get("since"); text != "" {
		if q.Since, err = duration(text, sinceMax); err != nil {
			return q, fmt.Errorf("since=%w", err)
		}
	}
	if text := v.Get("n"); text != "" {
		if q.N, err = strconv.Atoi(text); err != nil || q.N < 1 || q.N > pushdapi.EventsMax {
			return q, fmt.Errorf("n=%.40s: expected a number from 1 to %d", text, pushdapi.EventsMax)
		}
	}
	if text := v.Get("acked"); text != "" && n.id == "" {
		if q.Acked, err = strconv.ParseUint(text, 10, 64); err != nil {
			return q, fmt.Errorf("acked=%.40s: expected the seq of a stored message", text)
		}
	}
	return q, nil
}

// visibleEvents keeps the events about the names that a limited token covers, and hides the names of other tokens.
func (p *Server) visibleEvents(g *access.Grant, events []pushdapi.HistoryEvent) []pushdapi.HistoryEvent {
	events = slices.DeleteFunc(events, func(e pushdapi.HistoryEvent) bool {
		if e.User == "" {
			return e.Group == "" || !g.Group(e.Group)
		}
		return !g.User(e.User) || e.Group != "" && len(p.visibleGroups(g, []string{e.Group}, e.User)) == 0
	})
	for i := range events {
		if events[i].Token != g.Name {
			events[i].Token = ""
		}
	}
	return events
}
