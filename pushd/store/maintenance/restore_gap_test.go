//go:build integration

package maintenance_test

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

func TestRestoreIsAGapWithoutAPosition(t *testing.T) {
	t.Parallel()
	old := inboxtest.Open(t, inboxtest.NewServer(t))
	if err := old.Acks.Raise(t.Context(), "ann", old.Store("ann", "", "acknowledged").Seq); err != nil {
		t.Fatal(err)
	}
	var backup bytes.Buffer
	if err := old.Maintenance.Backup(t.Context(), &backup); err != nil {
		t.Fatal(err)
	}
	x := inboxtest.Open(t, inboxtest.NewServer(t))
	if err := restore(t.Context(), x, backup.Bytes(), func(string) {}); err != nil {
		t.Fatal(err)
	}
	x.Await("the restored store", func() bool { return x.Log.Restored().Upto > 0 && x.Ready() })
	for _, user := range []string{"ann", "unknown"} {
		got := x.Fetch(user, -1)
		if got.Err != nil || !got.Missed {
			t.Errorf("%s got no gap: %+v", user, got)
		}
		x.Ack(user, got.Upto)
		if again := x.Fetch(user, -1); again.Err != nil || again.Missed {
			t.Errorf("%s got a gap after acknowledging: %+v", user, again)
		}
	}
	if x.Log.Lost().Before > 0 {
		t.Error("the restore counts as damage")
	}
}

func TestFollowsOfAYoungerStoreAreRestored(t *testing.T) {
	t.Parallel()
	x := inboxtest.Open(t, inboxtest.NewServer(t))
	younger := inboxtest.Open(t, inboxtest.NewServer(t))
	follow := func(user string) {
		if _, err := younger.Follow(t.Context(), user, []string{"news"}, true); err != nil {
			t.Fatal(err)
		}
	}
	younger.StoreToGroup("news", "before")
	follow("ann")
	younger.StoreToGroup("news", "between")
	follow("bob")
	var backup bytes.Buffer
	if err := younger.Maintenance.Backup(t.Context(), &backup); err != nil {
		t.Fatal(err)
	}
	if err := restore(t.Context(), x, backup.Bytes(), func(string) {}); err != nil {
		t.Fatal(err)
	}
	x.Await("the restored store", func() bool { return x.Log.Restored().Upto > 0 && x.Ready() })
	untranslated, _, _ := younger.Client.FollowsOf(t.Context(), "ann") // as release 0.5.0 has restored it
	record, _ := json.Marshal(untranslated)
	if _, err := x.Client.Append(t.Context(), streams.FollowsSubject("eve"), record); err != nil {
		t.Fatal(err)
	}
	last := x.StoreToGroup("news", "after")
	if ann, _, err := x.Client.FollowsOf(t.Context(), "ann"); err != nil || ann.Since["news"] > last {
		t.Errorf("the follow starts after the end %d: %v, %v", last, ann, err)
	}
	x.Expect(x.FetchFollowed("ann", -1, "news"), "between", "after")
	x.Expect(x.FetchFollowed("eve", -1, "news"), "between", "after")
	x.Expect(x.FetchFollowed("bob", -1, "news"), "after")
	x.Expect(x.FetchFollowed("eve", int64(last-1), "news"), "after")
}
