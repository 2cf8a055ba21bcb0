//go:build integration

package backlog_test

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/admissions"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
)

func TestWithheldMessagesGiveAGapOnlyIfTheUserMayHaveBeenAMember(t *testing.T) {
	t.Parallel()
	x := inboxtest.Open(t, inboxtest.NewServer(t))
	position := x.StoreToGroup("lobby", "welcome")
	for _, user := range []string{"new", "returning"} {
		x.Admit(store.Admission{User: user, Groups: []string{"lobby"}, Since: position})
	}
	since := x.StoreToGroup("room", "earlier")
	x.Admit(store.Admission{User: "new", Groups: []string{"room"}, Since: since})
	x.Admit(store.Admission{User: "returning", Groups: []string{"room", "quiet"}, Since: since, Kind: store.Returning})
	x.Admit(store.Admission{User: "other device", Groups: []string{"room"}, Since: since})
	x.StoreToGroup("room", "later")
	x.StoreToGroup("quiet", "first")
	f := func(user, group string, wantGap bool, want ...string) {
		t.Helper()
		var got *store.Batch
		x.Await("a complete response", func() bool {
			got = x.FetchFollowed(user, int64(position), group)
			return !got.More
		})
		if texts := inboxtest.Texts(got); got.Missed != wantGap || len(texts) != len(want) || len(want) > 0 && texts[0] != want[0] {
			t.Errorf("%s gets %q in %s, with a gap: %v", user, texts, group, got.Missed)
		}
	}
	f("new", "room", false, "later")
	f("returning", "room", true, "later")
	f("returning", "quiet", false, "first")
	f("other device", "room", true, "later")
	f("unknown", "room", true)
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

func TestAdmissionSettlesOnlyWhenTheStoreHasIt(t *testing.T) {
	t.Parallel()
	server := inboxtest.NewServer(t)
	x, survivor := inboxtest.Open(t, server), inboxtest.Open(t, server)
	since, settled, began := x.StoreToGroup("room", "earlier"), make(chan struct{}), time.Now()
	x.Admit(store.Admission{User: "ann", Groups: []string{"room"}, Since: since, Settled: func() { close(settled) }})
	<-settled
	gaveUp := time.Since(began) >= admissions.SettleTime
	records, err := survivor.Admissions.Load(t.Context(), []string{"ann"})
	if err != nil {
		t.Fatal(err)
	}
	if got, _ := records["ann"].Start("room"); got != since && !gaveUp {
		t.Errorf("another node admits ann from %d, want %d", got, since)
	}
}
