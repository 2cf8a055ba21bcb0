package api

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/access"
)

// The members that one answer lists.
const (
	membersUsual = 1000
	membersMax   = 100_000
)

// rowsOf reads ?n=. If that is invalid it responds with an error, which ends in the hint more, and returns false.
func rowsOf(w http.ResponseWriter, r *http.Request, usual int, more string) (n int, ok bool) {
	text := r.URL.Query().Get("n")
	if text == "" {
		return usual, true
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 0 || n > membersMax {
		refuse(w, http.StatusBadRequest, "bad_field", fmt.Sprintf("n=%.40s: expected a number from 0 to %d%s", text, membersMax, more))
		return 0, false
	}
	return n, true
}

func (p *Server) serveMembers(w http.ResponseWriter, r *http.Request, group string) {
	after := r.URL.Query().Get("after")
	n, ok := rowsOf(w, r, membersUsual, ", and pass the last name as after= to get the next page")
	if !ok {
		return
	}
	if g := access.From(r.Context()); g != nil && !g.All() {
		p.serveVisibleMembers(w, r, group, after, n)
		return
	}
	users, err := p.membersHere(r, group)
	if err != nil {
		return // the caller has gone
	}
	m := pushdapi.Members{Group: group, Count: len(users), Members: []pushdapi.Member{}}
	for _, user := range slices.Sorted(maps.Keys(users)) {
		m.Connections += users[user]
		switch {
		case after != "" && user <= after:
		case len(m.Members) < n:
			m.Members = append(m.Members, pushdapi.Member{User: user, Connections: users[user]})
		default:
			m.More = true
		}
	}
	if isFromNode(r) {
		answer(w, http.StatusOK, roll{m, hashesOf(users)})
		return
	}
	p.addMembers(r, &m, users, n)
	answer(w, http.StatusOK, m)
}

// membersHere returns this node's part of a member list, with each member's connections to this node.
func (p *Server) membersHere(r *http.Request, group string) (map[string]int, error) {
	if p.broker.Router.Presence.Watches(group) && !wantsConnected(r) {
		return p.broker.Router.PresenceMembers(group), nil
	}
	return p.broker.Members(r.Context(), group)
}

// wantsConnected reports whether a request asks for the connected users of a presence group instead of its member list.
func wantsConnected(r *http.Request) bool { return r.URL.Query().Get("connected") == "1" }
