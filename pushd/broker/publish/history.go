package publish

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/control/access"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// serveHistory answers what is stored for a user or a group: of a user what it has not
// acknowledged, unless ?after= says from where.
func (p *Publisher) serveHistory(w http.ResponseWriter, r *http.Request, to string, group bool) {
	if !p.keeps(w) {
		return
	}
	a := store.Ask{To: to, Group: group, Floor: !group, First: true}
	if text := r.URL.Query().Get("after"); text != "" {
		var err error
		if a.After, err = strconv.ParseUint(text, 10, 64); err != nil {
			refuse(w, http.StatusBadRequest, "bad_field", fmt.Sprintf("after=%.40s: give the seq of a message", text))
			return
		}
		a.Floor, a.First = false, false
	}
	got, err := p.Inbox.Look(r.Context(), a)
	// A replica that lags, or has no leader, may know only that more is to come. The caller could not continue from such a page.
	if err != nil || got.More && len(got.Messages) == 0 {
		refuseStore(w)
		return
	}
	h := pushdapi.History{Count: got.Waiting, Missed: got.Missed, Parked: got.Parked, More: got.More, Messages: []json.RawMessage{}}
	for i := range got.Messages {
		m := &got.Messages[i]
		// What is stored is the tail of a frame: see tailLen.
		h.Messages = append(h.Messages, append(fmt.Appendf(nil, `{"seq":%d,`, m.Seq), m.Data...))
	}
	answer(w, http.StatusOK, h)
}

// inboxesUsual is how many users an answer names.
const inboxesUsual = 20

// serveInbox answers who has most waiting.
func (p *Publisher) serveInbox(w http.ResponseWriter, r *http.Request) {
	if err := access.From(r.Context()).NeedAll(); err != nil {
		access.Refuse(w, err)
		return
	}
	n, ok := rowsOf(w, r, inboxesUsual, "")
	if !ok || !p.keeps(w) {
		return
	}
	all, err := p.Inbox.Survey(r.Context(), n)
	if err != nil {
		refuseStore(w)
		return
	}
	answer(w, http.StatusOK, all)
}

// keeps refuses a call if there is no inbox.
func (p *Publisher) keeps(w http.ResponseWriter) bool {
	if p.Inbox != nil && p.Inbox.Keeps() {
		return true
	}
	refuse(w, http.StatusNotFound, "no_inbox", "the fleet has no message store; start a node with --inbox 1")
	return false
}

func refuseStore(w http.ResponseWriter) {
	w.Header().Set("Retry-After", "1")
	refuse(w, http.StatusServiceUnavailable, "store", "the message store does not answer; try again")
}
