//go:build integration

package backlog_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
)

func TestWithheldMessagesGiveAGapOnlyIfTheUserMayHaveBeenAMember(t *testing.T) {
	t.Parallel()
	x := inboxtest.Open(t, inboxtest.NewServer(t))
	position := x.StoreToGroup("lobby", "welcome")
	since := x.StoreToGroup("room", "earlier")
	if err := x.Admissions.SetMember(t.Context(), "added", "room", true); err != nil {
		t.Fatal(err)
	}
	x.Admit(store.Admission{User: "of the last release", Groups: []string{"room"}, Since: position})
	x.StoreToGroup("room", "later")
	end := x.StoreToGroup("quiet", "first")
	f := func(user, group string, start store.Start, wantGap bool, want ...string) {
		t.Helper()
		got := make(chan *store.Batch, 1)
		x.Await("the node has read the store", func() bool { return x.Last() >= end })
		x.Read(store.Ask{All: []string{group}, Limited: []store.Limit{{Group: group, Start: start}}, Users: []string{user}, After: position,
			Got: func(b *store.Batch) { got <- b }})
		b := <-got
		if texts := inboxtest.Texts(b); b.Err != nil || b.Missed != wantGap || !slices.Equal(texts, want) {
			t.Errorf("%s gets %q in %s, with a gap: %v, %v", user, texts, group, b.Missed, b.Err)
		}
	}
	f("member", "room", store.Start{Since: position}, false, "earlier", "later")
	f("new", "room", store.Start{Since: since, Owed: store.OwedIfMoved}, false, "later")
	f("returning", "room", store.Start{Since: since}, true, "later")
	f("returning", "quiet", store.Start{Since: since}, false, "first")
	f("without a ticket", "room", store.Start{Since: end}, true)
	f("added", "room", store.Start{Since: end, Owed: store.OwedIfMoved}, false, "later")
	f("of the last release", "room", store.Start{Since: end}, false, "earlier", "later")
}

func TestHistoryOmitsExpiredMessages(t *testing.T) {
	t.Parallel()
	x := inboxtest.Open(t, inboxtest.NewServer(t))
	write := func(text string, until time.Time) {
		x.Result(x.Begin(store.Write{Group: true, To: []byte("room"), Data: []byte(text), Until: until.UnixMilli()}))
	}
	for range 70 { // more than one response
		write("expired", time.Now().Add(-time.Minute))
	}
	write("valid", time.Now().Add(time.Hour))
	write("expired", time.Now().Add(-time.Minute))
	got, err := x.Backlog.Look(t.Context(), store.Ask{To: "room", Group: true, First: true})
	if err != nil {
		t.Fatal(err)
	}
	if texts := inboxtest.Texts(got); len(texts) != 1 || texts[0] != "valid" || got.Waiting != 1 || got.Expired != 71 || got.More || got.Missed {
		t.Errorf("the history has %q: %+v", texts, got)
	}
}
