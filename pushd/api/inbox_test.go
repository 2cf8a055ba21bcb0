package api

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// twoPages is a store with 60,000 messages for ann and bob, and one message for each of some other users.
type twoPages struct {
	records
	others int
}

func (s twoPages) Survey(_ context.Context, after string, n int) (*pushdapi.Inboxes, error) {
	if after == "" {
		page := pushdapi.SumInboxes([]pushdapi.InboxRow{{User: "ann", Waiting: 26_000}, {User: "bob", Waiting: 24_000}}, n)
		page.Next = "2"
		return page, nil
	}
	rows := []pushdapi.InboxRow{{User: "bob", Waiting: 10_000}}
	for i := range s.others {
		rows = append(rows, pushdapi.InboxRow{User: fmt.Sprint(i), Waiting: 1})
	}
	return pushdapi.SumInboxes(rows, n), nil
}

func TestInboxHasTrueTotalsUnlessPagesAreRequested(t *testing.T) {
	r := newRig(t)
	r.withJobs()
	store := r.Inbox.(records)
	f := func(others int, query, want string) {
		t.Helper()
		r.Inbox = twoPages{store, others}
		status, body := r.call("GET", "/v1/inbox"+query, "")
		var all pushdapi.Inboxes
		if err := json.Unmarshal([]byte(body), &all); err != nil || len(all.Top) == 0 {
			t.Fatalf("%s: %d %s", query, status, body)
		}
		if got := fmt.Sprintf("%d %d %s next=%s", all.Waiting, all.Users, all.Top[0].User, all.Next); got != want {
			t.Errorf("%s: got %s, want %s", query, got, want)
		}
	}
	f(0, "", "60000 2 bob next=")
	f(0, "?n=1", "60000 2 bob next=")
	f(0, "?n=100000", "60000 2 bob next=")
	f(0, "?after=", "50000 2 ann next=2")
	f(0, "?after=2", "10000 1 bob next=")
	f(pushdapi.InboxRowsMax-1, "?n=100000", "50000 2 ann next=2")
}
