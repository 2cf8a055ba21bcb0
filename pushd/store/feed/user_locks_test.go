//go:build integration

package feed_test

import (
	"fmt"
	"sync"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

func TestFollowsOnOneNodeDoNotConflict(t *testing.T) {
	const follows = 10
	x := inboxtest.Open(t, inboxtest.NewServer(t))
	writes, err := x.Client.Conn.SubscribeSync(streams.FollowsSubject("alice"))
	if err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	for i := range follows {
		all.Go(func() {
			if _, err := x.Follow(t.Context(), "alice", []string{fmt.Sprint(i)}, true); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if err := x.Client.Conn.Flush(); err != nil {
		t.Fatal(err)
	}
	if n, _, _ := writes.Pending(); n != follows {
		t.Errorf("%d writes for %d follows", n, follows)
	}
}
