package api

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/control/access"
)

// move adds a user to a group on all nodes, or removes them.
func (p *Server) move(w http.ResponseWriter, r *http.Request, group, user string, in bool) {
	m, err := p.broker.SetMember(group, user, in)
	if err != nil {
		refuseOrder(w, err)
		return
	}
	m.UnansweredNodes = everywhere(p, r, func(there *pushdapi.Moved) {
		m.Connections += there.Connections
		m.Unanswered += there.Unanswered
		m.Refused = cmp.Or(m.Refused, there.Refused)
	})
	answer(w, http.StatusOK, m)
}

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
	users, err := p.broker.Members(r.Context(), group)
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

// barMax limits ?bar=.
const barMax = 7 * 24 * time.Hour

// bar bans the user for the duration in ?bar=, if any. It returns false if it has responded with an error.
func (p *Server) bar(w http.ResponseWriter, r *http.Request, user string) bool {
	text := r.URL.Query().Get("bar")
	if text == "" {
		return true
	}
	length, err := duration(text, barMax)
	if err != nil {
		refuse(w, http.StatusBadRequest, "bad_field", "bar="+err.Error())
		return false
	}
	if err := p.broker.Ban(user, length); err != nil {
		refuseOrder(w, err)
		return false
	}
	return true
}

func refuseOrder(w http.ResponseWriter, err error) {
	refuse(w, http.StatusServiceUnavailable, push.DropMemory.String(), err.Error())
}
