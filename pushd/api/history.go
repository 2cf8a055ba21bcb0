package api

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/access"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// serveHistory lists the stored messages of a user or a group. Without parameters, a user's list starts after their
// last acknowledgement.
func (p *Server) serveHistory(w http.ResponseWriter, r *http.Request, to string, group bool) {
	page, including, err := pageOf(r.URL.RawQuery)
	if err != nil {
		refuse(w, http.StatusBadRequest, "bad_field", err.Error())
		return
	}
	if !p.keeps(w) {
		return
	}
	if !p.hasRevocations(r.Context()) {
		refuseStore(w)
		return
	}
	a := page.Ask(group, to)
	a.Including = including
	if page == (store.Page{}) {
		a.Floor, a.First = !group, true
	}
	got, err := p.broker.Inbox.Look(r.Context(), a)
	// A replica that lags, or has no leader, may know only that more is to come. The caller could not continue from such a page.
	if err != nil || got.More && len(got.Messages) == 0 {
		refuseStore(w)
		return
	}
	h := w.Header()
	h["Content-Type"], h["Cache-Control"] = asJSON, notStored
	_, _ = w.Write(encodeHistory(got)) // a failure means that the client is gone
}

// encodeHistory returns a pushdapi.History. It copies the messages, which were checked when they were published.
func encodeHistory(got *store.Batch) []byte {
	const entryHead, fields = 64, 128
	size := fields
	for i := range got.Messages {
		size += entryHead + len(got.Messages[i].Data)
	}
	text := fmt.Appendf(make([]byte, 0, size), `{"count":%d,"messages":[`, got.Waiting)
	for i := range got.Messages {
		if i > 0 {
			text = append(text, ',')
		}
		text = got.Messages[i].AppendEntry(text)
	}
	text = append(text, ']')
	if got.More {
		text = append(text, `,"more":true`...)
	}
	if got.Missed {
		text = append(text, `,"missed":true`...)
	}
	if got.Parked != 0 {
		text = fmt.Appendf(text, `,"parked":%d`, got.Parked)
	}
	return append(text, "}\n"...)
}

// pageOf reads the parameters of a request for stored messages. An empty parameter counts as absent.
func pageOf(rawQuery string) (page store.Page, including uint64, err error) {
	query, err := url.ParseQuery(rawQuery)
	if err != nil {
		return page, 0, errors.New("cannot parse the query: percent-encode its values")
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		text := query.Get(name)
		number, err := strconv.ParseUint(text, 10, 64)
		switch {
		case name != "n" && name != "before" && name != "after" && name != "including":
			return page, 0, fmt.Errorf("unknown parameter %.40q; use n, before, after or including", name)
		case len(query[name]) > 1:
			return page, 0, fmt.Errorf("the parameter %s is given more than once", name)
		case text == "":
		case name == "n" && (err != nil || number < 1 || number > push.PageMax):
			return page, 0, fmt.Errorf("n=%.40s: expected a number from 1 to %d", text, push.PageMax)
		case name == "n":
			page.Count = int(number)
		case err != nil || name != "after" && number == 0:
			return page, 0, fmt.Errorf("%s=%.40s: expected the seq of a message", name, text)
		case name == "including":
			including = number
		case name == "before":
			page.Before = number
		default:
			page.After, page.HasAfter = number, true
		}
	}
	return page, including, nil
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
