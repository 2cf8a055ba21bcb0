//go:build integration

package maintenance_test

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/store/acks"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/maintenance"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// A stream takes 1,000 consumers. Surveys that left theirs behind would soon keep nodes from reading it.
func TestSurveyLeavesNoConsumer(t *testing.T) {
	x := inboxtest.Open(t, inboxtest.NewServer(t))
	x.Store("ann", "", "1")
	x.Store("ann", "", "2")
	for range 20 {
		if all, err := x.Maintenance.Survey(t.Context(), maintenance.SurveyPosition{}, 2); err != nil || all.More || len(all.Rows) != 1 || all.Rows[0].Waiting != 2 {
			t.Fatalf("%+v, %v", all, err)
		}
	}
	x.Await("only the node's own consumer is left", func() bool {
		s, err := x.Client.JS.Stream(t.Context(), streams.Messages)
		return err == nil && s.CachedInfo().State.Consumers == 1
	})
}

func TestPagesOfASurveyAddUp(t *testing.T) {
	x := inboxtest.Open(t, inboxtest.NewServer(t))
	start := x.Last()
	x.Fill(30, func(i int) string { return fmt.Sprint(i % 10) })
	for i := range 6 {
		x.Acks.Set(fmt.Sprint(i), acks.Cursor{Seq: start + 20, Tries: 1})
	}
	x.Acks.Set("without messages", acks.Cursor{Seq: start, Parked: 2})
	x.Close() // stores the cursors
	for limit, wantPages := range map[int]int{4: 8, 10: 3, 100: 1} {
		rows := map[string]pushdapi.InboxRow{}
		pages := 0
		for page := (&maintenance.SurveyPage{More: true}); page.More; pages++ {
			var err error
			page, err = x.Maintenance.Survey(t.Context(), page.Next, limit)
			if err != nil {
				t.Fatal(err)
			}
			for _, row := range page.Rows {
				rows[row.User] = rows[row.User].Merge(row)
			}
		}
		all := pushdapi.SumInboxes(slices.Collect(maps.Values(rows)), 1)
		if pages != wantPages || all.Users != 11 || all.Waiting != 18 || all.Bytes != 32 || all.Parked != 2 || all.Top[0].User != "6" || rows["5"].Tries != 1 {
			t.Errorf("%d pages of %d: %+v", pages, limit, all)
		}
	}
}

func TestSurveyShowsTheAgeFromBeforeARestore(t *testing.T) {
	t.Parallel()
	old, x := inboxtest.Open(t, inboxtest.NewServer(t)), inboxtest.Open(t, inboxtest.NewServer(t))
	old.Store("ann", "", "waiting")
	var backup bytes.Buffer
	if err := old.Maintenance.Backup(t.Context(), &backup); err != nil {
		t.Fatal(err)
	}
	if err := restore(t.Context(), x, backup.Bytes(), func(string) {}); err != nil {
		t.Fatal(err)
	}
	x.Await("the restored store", func() bool { return x.Log.Restored().Upto > 0 && x.Ready() })
	before, err := old.Maintenance.Survey(t.Context(), maintenance.SurveyPosition{}, 100)
	if err != nil {
		t.Fatal(err)
	}
	after, err := x.Maintenance.Survey(t.Context(), maintenance.SurveyPosition{}, 100)
	if err != nil || len(after.Rows) != 1 || !after.Rows[0].Oldest.Equal(before.Rows[0].Oldest) {
		t.Errorf("got %+v, %v; want %+v", after, err, before)
	}
}
