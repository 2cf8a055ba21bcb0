package api

import (
	"fmt"
	"net/http"
	"strconv"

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
	key := memberListKey{group, wantsConnected(r), wantsOwn(r)}
	list := p.lists.get(key)
	isNew := list == nil || after == ""
	if isNew {
		users, err := p.membersHere(r, group)
		if err != nil {
			return // the caller has gone
		}
		list = newMemberList(users)
	}
	m := list.page(group, after, n)
	var hashes []uint64
	if !isFromNode(r) {
		p.addMembers(r, &m, list, n)
	} else if !r.URL.Query().Has(countedParameter) {
		hashes = hashesOf(list.members)
	}
	if isNew {
		p.lists.replace(key, list, m.More && n > 0)
	}
	answer(w, http.StatusOK, roll{m, hashes})
}

// membersHere returns this node's part of a member list, with each member's connections to this node.
func (p *Server) membersHere(r *http.Request, group string) (map[string]int, error) {
	if p.broker.Router.Presence.Watches(group) && !wantsConnected(r) {
		if wantsOwn(r) {
			return p.broker.Router.Presence.Local(group), nil
		}
		return p.broker.Router.PresenceMembers(group), nil
	}
	return p.broker.Members(r.Context(), group)
}

// wantsConnected reports whether a request asks for the connected users of a presence group instead of its member list.
func wantsConnected(r *http.Request) bool { return r.URL.Query().Get("connected") == "1" }
