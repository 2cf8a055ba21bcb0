//go:build integration

package readcopy_test

import (
	"math"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
)

func TestAPageTransfersNoMoreFromALongHistory(t *testing.T) {
	w := newWorld(t, 1, "inbox.messages_max", "100000")
	w.node.Fill(100, func(int) string { return "short" })
	transferred := func(user string) (bytes []uint64) {
		w.plain.Await("the last message", func() bool { return w.plain.Last() >= w.node.Last() })
		w.awaitCopy()
		for _, x := range []*inboxtest.Node{w.gateway, w.plain} {
			least := uint64(math.MaxUint64)
			for range 5 { // a poll can come between
				before := x.Client.Conn.Stats().InBytes
				got, err := x.Backlog.Look(t.Context(), store.Page{Count: 30}.Ask(false, user))
				if err != nil || len(got.Messages) != 30 || !got.More || got.Messages[29].Seq != w.node.Last() {
					t.Fatalf("the page of %s is %+v, %v", user, got, err)
				}
				least = min(least, x.Client.Conn.Stats().InBytes-before)
			}
			bytes = append(bytes, least)
		}
		return bytes
	}
	short := transferred("short")
	w.node.Fill(5000, func(int) string { return "large" })
	for i, long := range transferred("large") {
		if long > short[i]*5/4 {
			t.Errorf("node %d gets %d bytes for a page of a long history, and %d for a short one", i, long, short[i])
		}
	}
}
