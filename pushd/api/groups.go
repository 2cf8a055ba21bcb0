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
	"github.com/pushfleet/pushfleet/pushd/api/access"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
)

// move adds a user to a group on all nodes, or removes them.
func (p *Server) move(w http.ResponseWriter, r *http.Request, group, user string, in bool) {
	o := router.Order{User: user, Group: group, In: in}
	p.giveOrder(w, r, &o, func(r *http.Request) (any, error) {
		m := p.broker.ApplyOverride(o)
		m.UnansweredNodes = everywhere(p, r, func(there *pushdapi.Moved) {
			m.Connections += there.Connections
			m.Unanswered += there.Unanswered
			m.Refused = cmp.Or(m.Refused, there.Refused)
		})
		p.broker.SendOrder(o, m.UnansweredNodes)
		if p.SetMember == nil || isFromNode(r) || !p.broker.HasStore() {
			return m, nil
		}
		return m, p.SetMember(r.Context(), user, group, in)
	})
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

// barMax limits ?bar=.
const barMax = 7 * 24 * time.Hour

// loginBanMargin is how long a token can outlive its lifetime on any node: the issuer's clock may be ahead by the
// leeway, and the node accepts the token for the leeway after exp.
const loginBanMargin = 2 * auth.LeewayMax

// serveEndLogin bans one login of a user. Unlike a parameter of the user's ban, which an older node would ignore, its
// own route cannot ban the user's other logins.
func (p *Server) serveEndLogin(w http.ResponseWriter, r *http.Request, n names) {
	if r.URL.Query().Get("bar") == "" {
		refuse(w, http.StatusBadRequest, "bad_field", "bar is missing: give the lifetime of the login's tokens, as in ?bar=1h")
		return
	}
	p.serveBan(w, r, router.LoginBan(n.user, push.LoginOf(n.id)), loginBanMargin)
}

// serveBan gives a ban the duration in ?bar= plus a margin, and closes the connections that it covers. A duration of 0
// lifts the ban.
func (p *Server) serveBan(w http.ResponseWriter, r *http.Request, o router.Order, margin time.Duration) {
	length, err := duration(r.URL.Query().Get("bar"), barMax)
	if err != nil {
		refuse(w, http.StatusBadRequest, "bad_field", "bar="+err.Error())
		return
	}
	if length > 0 {
		o.Left = length + margin
	}
	p.giveOrder(w, r, &o, func(r *http.Request) (any, error) {
		k := p.kickElsewhere(r, p.broker.ApplyBan(o))
		p.broker.SendOrder(o, k.UnansweredNodes)
		return k, nil
	})
}
