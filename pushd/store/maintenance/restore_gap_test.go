package maintenance_test

import (
	"bytes"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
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
	if x.Log.LostBefore() > 0 {
		t.Error("the restore counts as damage")
	}
}
