package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/access"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// serveHistory lists the stored messages of a user or a group. Without ?after=, a user's list starts after their
// last acknowledgement.
func (p *Server) serveHistory(w http.ResponseWriter, r *http.Request, to string, group bool) {
	if !p.keeps(w) {
		return
	}
	a := store.Ask{To: to, Group: group, Floor: !group, First: true}
	if text := r.URL.Query().Get("after"); text != "" {
		var err error
		if a.After, err = strconv.ParseUint(text, 10, 64); err != nil {
			refuse(w, http.StatusBadRequest, "bad_field", fmt.Sprintf("after=%.40s: expected the seq of a message", text))
			return
		}
		a.Floor, a.First = false, false
	}
	got, err := p.broker.Inbox.Look(r.Context(), a)
	// A replica that lags, or has no leader, may know only that more is to come. The caller could not continue from such a page.
	if err != nil || got.More && len(got.Messages) == 0 {
		refuseStore(w)
		return
	}
	h := pushdapi.History{Count: got.Waiting, Missed: got.Missed, Parked: got.Parked, More: got.More, Messages: []json.RawMessage{}}
	for i := range got.Messages {
		m := &got.Messages[i]
		// What is stored is the tail of a frame: see package message.
		h.Messages = append(h.Messages, append(fmt.Appendf(nil, `{"seq":%d,`, m.Seq), m.Data...))
	}
	answer(w, http.StatusOK, h)
}

// inboxesUsual is the default number of users in a response.
const inboxesUsual = 20

// serveInbox lists the users with the most unacknowledged messages.
func (p *Server) serveInbox(w http.ResponseWriter, r *http.Request) {
	if err := access.From(r.Context()).NeedAll(); err != nil {
		access.Refuse(w, err)
		return
	}
	n, ok := rowsOf(w, r, inboxesUsual, "")
	if !ok || !p.keeps(w) {
		return
	}
	after := r.URL.Query().Get("after")
	var all *pushdapi.Inboxes
	var err error
	if r.URL.Query().Has("after") {
		all, err = p.broker.Inbox.Survey(r.Context(), after, n)
	} else {
		all, err = p.sumInbox(r.Context(), n)
	}
	if errors.Is(err, store.ErrPageToken) {
		refuse(w, http.StatusBadRequest, "bad_field", fmt.Sprintf("after=%.40s: %v", after, err))
		return
	}
	if err != nil {
		refuseStore(w)
		return
	}
	answer(w, http.StatusOK, all)
}

// inboxUsersMax limits the memory for the totals of the whole store to about 200 MB.
const inboxUsersMax = 1_000_000

// sumInbox returns the totals of the whole store, or the first page if there are too many users.
func (p *Server) sumInbox(ctx context.Context, n int) (*pushdapi.Inboxes, error) {
	p.summing.Lock()
	defer p.summing.Unlock()
	usersMax := inboxUsersMax
	if n == pushdapi.InboxRowsMax { // This caller may add up the rows of all pages, so it must not miss a user.
		usersMax = n
	}
	page := func(after string, rows int) (*pushdapi.Inboxes, error) {
		return p.broker.Inbox.Survey(ctx, after, rows)
	}
	all, err := pushdapi.SumInboxPages(page, n, usersMax)
	if errors.Is(err, pushdapi.ErrTooManyUsers) {
		return page("", n)
	}
	return all, err
}

// keeps reports whether there is a store. If not, it responds with an error.
func (p *Server) keeps(w http.ResponseWriter) bool {
	if p.broker.HasStore() {
		return true
	}
	refuse(w, http.StatusNotFound, "no_inbox", "the fleet has no message store; start a node with --inbox 1")
	return false
}

func refuseStore(w http.ResponseWriter) {
	w.Header().Set("Retry-After", "1")
	refuse(w, http.StatusServiceUnavailable, "store", "the message store is not responding; try again")
}
