//go:build integration

package upgrade_test

import (
	"context"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/upgrade"
)

// A loop that is late for the switch may still log a client in. The successor must get
// the replay ring as that login has left it.
func TestSwitchSendsRingsAfterLoopsHaveStopped(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	c := testnode.Start(t, func(c *testnode.Config) { c.Loops = 1 }).UpgradeConfig()

	// The successor only counts rings, and answers the loop.
	rings := make(chan int, 3)
	link := func(answers bool) *handover.Link {
		ours, theirs, err := handover.Pair()
		must(err)
		go func() { // ends with the link
			defer theirs.Close()
			count := 0
			for k, _, err := theirs.Next(); err == nil; k, _, err = theirs.Next() {
				if k == handover.KindRing {
					count++
				}
				if answers && (k == handover.KindStep || k == handover.KindEnd) {
					_ = theirs.Say(k, nil)
				}
			}
			rings <- count
		}()
		return ours
	}
	s, err := upgrade.Precopy(c, link(false), link(false), link(true))
	must(err)

	busy := make(chan struct{})
	go c.Loops.All[0].Do(context.Background(), func() {
		close(busy)
		time.Sleep(100 * time.Millisecond) // the lateness under test; the result does not depend on its length
		h := push.MakeHandle(0, 0, 1, 1)
		head, err := c.Shared.Router.Login("late", h, 0, &router.Resume{})
		if err != nil {
			t.Error(err)
		}
		c.Shared.Router.Logout("late", h, head)
	})
	<-busy
	must(s.SwitchAndResume())
	if got := <-rings + <-rings + <-rings; got != 1 {
		t.Errorf("the successor got %d rings, want 1", got)
	}
}
