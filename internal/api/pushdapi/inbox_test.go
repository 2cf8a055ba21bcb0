package pushdapi

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"testing"
	"time"
)

func TestInboxMergesAllPages(t *testing.T) {
	pages := map[string][]InboxRow{
		"":  {{User: "ann", Waiting: 3}, {User: "bob", Waiting: 2}},
		"2": {{User: "cy", Waiting: 3}, {User: "bob", Waiting: 2, Parked: 1}},
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n, _ := strconv.Atoi(r.FormValue("n"))
		page := SumInboxes(pages[r.FormValue("after")], n)
		if r.FormValue("after") == "" {
			page.Next = "2"
		}
		_ = json.NewEncoder(w).Encode(page)
	}))
	defer server.Close()
	all, err := New(server.Listener.Addr().String(), Options{Timeout: time.Minute}).Inbox(t.Context(), 1)
	if err != nil || all.Users != 3 || all.Waiting != 10 || all.Next != "" || !slices.Equal(all.Top, []InboxRow{{User: "bob", Waiting: 4, Parked: 1}}) {
		t.Errorf("%+v, %v", all, err)
	}
}
