//go:build integration

package streams_test

import (
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// The server has one error code for a refused deletion and for a record that is already gone.
func TestDeletionSucceedsOnlyIfTheRecordIsGone(t *testing.T) {
	x := inboxtest.Open(t, inboxtest.NewServer(t), "inbox.timeout", "30s")
	c := x.Client
	f := func(stream string, denyDelete bool) (left uint64, err error) {
		t.Helper()
		if _, err := c.JS.CreateStream(t.Context(), jetstream.StreamConfig{Name: stream, DenyDelete: denyDelete}); err != nil {
			t.Fatal(err)
		}
		for range 3 {
			if _, err := c.JS.Publish(t.Context(), stream, []byte("private")); err != nil {
				t.Fatal(err)
			}
		}
		err = c.Delete(t.Context(), stream, []uint64{2, 2, 9})
		_, left, unread := c.GetFromLeader(t.Context(), stream, streams.At(2))
		if unread != nil {
			t.Fatal(unread)
		}
		return left, err
	}
	if left, err := f("OPEN", false); left != 0 || err != nil {
		t.Errorf("record %d is left, and the error is %v", left, err)
	}
	if left, err := f("LOCKED", true); left != 2 || err == nil || !strings.Contains(err.Error(), "not permitted") {
		t.Errorf("record %d is left, and the error is %v", left, err)
	}
}
