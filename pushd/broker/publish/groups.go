package publish

import (
	"cmp"
	"errors"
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

// move puts a user into a group or takes it out: all connections, and those to come.
func (p *Publisher) move(w http.ResponseWriter, r *http.Request, group, user string, in bool) {
	if err := p.Router.Orders.Member(user, group, in); err != nil {
		refuseOrder(w, err)
		return
	}
	var m pushdapi.Moved
	for _, h := range p.Router.Sessions(user) {
		refused, err := error(nil), ErrGone
		if p.Sessions != nil {
			refused, err = p.Sessions.Move(h, group, in)
		}
		switch {
		case errors.Is(err, ErrGone):
		case err != nil:
			m.Unanswered++
		case refused == nil:
			m.Connections++
		case in:
			m.Refused = refused.Error()
		}
	}
	if in && m.Connections > 0 {
		p.awaitStored(group)
	}
	if in && m.Connections > 0 && !p.announce(group) {
		m.Connections, m.Unanswered = 0, m.Unanswered+m.Connections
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

// rowsOf reads ?n=. It is false if that was refused; more says what else to do.
func rowsOf(w http.ResponseWriter, r *http.Request, usual int, more string) (n int, ok bool) {
	text := r.URL.Query().Get("n")
	if text == "" {
		return usual, true
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 0 || n > membersMax {
		refuse(w, http.StatusBadRequest, "bad_field", fmt.Sprintf("n=%.40s: give a number from 0 to %d%s", text, membersMax, more))
		return 0, false
	}
	return n, true
}

func (p *Publisher) serveMembers(w http.ResponseWriter, r *http.Request, group string) {
	after := r.URL.Query().Get("after")
	n, ok := rowsOf(w, r, membersUsual, ", and the last name with after= for more")
	if !ok {
		return
	}
	if g := access.From(r.Context()); g != nil && !g.All() {
		p.serveVisibleMembers(w, r, group, after, n)
		return
	}
	var users map[string]int
	if p.Sessions != nil {
		var err error
		if users, err = p.Sessions.Members(r.Context(), group); err != nil {
			return // who asks has gone
		}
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
	if asksForItself(r) {
		answer(w, http.StatusOK, roll{m, hashesOf(users)})
		return
	}
	p.addMembers(r, &m, users, n)
	answer(w, http.StatusOK, m)
}

// barMax bounds ?bar=.
const barMax = 7 * 24 * time.Hour

// bar reads ?bar=, a duration or seconds, and keeps the user away so long. It is
// false if that was refused.
func (p *Publisher) bar(w http.ResponseWriter, r *http.Request, user string) bool {
	text := r.URL.Query().Get("bar")
	if text == "" {
		return true
	}
	length, err := duration(text, barMax)
	if err != nil {
		refuse(w, http.StatusBadRequest, "bad_field", "bar="+err.Error())
		return false
	}
	if err := p.Router.Orders.Bar(user, length); err != nil {
		refuseOrder(w, err)
		return false
	}
	return true
}

func refuseOrder(w http.ResponseWriter, err error) {
	refuse(w, http.StatusServiceUnavailable, push.DropMemory.String(), err.Error())
}
