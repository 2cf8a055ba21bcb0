//go:build integration

package backlog_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

func TestExpiryOfAcknowledgedMessagesIsNoGap(t *testing.T) {
	t.Parallel()
	x := inboxtest.Open(t, inboxtest.NewServer(t))
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	acked := map[string]uint64{}
	for _, user := range []string{"behind", "idle"} {
		acked[user] = x.Store(user, "", "acknowledged").Seq
		must(x.Acks.Raise(t.Context(), user, acked[user]))
	}
	last := x.Store("behind", "", "waiting").Seq
	info, err := x.Client.LeaderInfo(t.Context(), streams.Messages)
	must(err)
	info.TimeStamp = info.TimeStamp.Add(info.Config.MaxAge)
	x.Backlog.ExpiryChecker(t.Context())(info)

	expireUpTo := func(seq uint64) {
		x.Await("the message", func() bool { return x.Last() >= seq })
		must(x.Client.Purge(t.Context(), streams.Messages, "", seq))
		x.Await("the deletion", func() bool { return x.Log.Info().State.FirstSeq > seq })
	}
	f := func(user string, after int64, want bool) {
		t.Helper()
		if got := x.Fetch(user, after); got.Err != nil || got.Missed != want {
			t.Errorf("%s after %d: %+v, want a gap: %t", user, after, got, want)
		}
	}
	position := int64(acked["idle"])
	expireUpTo(last)
	f("behind", -1, true)
	f("idle", -1, false)
	f("idle", position-1, true)  // another device
	x.Ack("idle", acked["idle"]) // as a client does when it resumes
	f("idle", position, false)
	x.Acks.FlushAcks(t.Context())
	f("idle", position, false)

	expireUpTo(x.Store("idle", "", "later").Seq)
	f("idle", -1, true)
	f("idle", position, true)
}
