package node

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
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
	dir, err := os.MkdirTemp("", "switch") // short enough for a socket
	must(err)
	defer os.RemoveAll(dir)
	cfg := config.Default(func(string) string { return "" })
	cfg.Listen, cfg.Private, cfg.Loops, cfg.Auth = []string{"127.0.0.1:0"}, "127.0.0.1:0", 1, config.AuthNone
	cfg.AdminSocket, cfg.StateDir = filepath.Join(dir, "s"), dir
	cfg.Keeper.Addresses = []string{config.KeeperOff}
	cfg.Knobs = map[string]string{"drain.window": "0s"}
	n, err := New(cfg, slog.New(slog.DiscardHandler))
	must(err)
	must(n.Start(t.Context()))
	defer n.Stop(t.Context())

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
	s := &successor{talk: link(false), messages: link(false), loops: []*handover.Link{link(true)}, reads: handover.Format}
	must(n.handOverAhead(s))

	busy := make(chan struct{})
	go n.workers.All[0].Do(context.Background(), func() {
		close(busy)
		time.Sleep(100 * time.Millisecond) // the lateness under test; the result does not depend on its length
		h := push.MakeHandle(0, 0, 1, 1)
		head, err := n.shared.Router.Login("late", h, 0, &router.Resume{})
		if err != nil {
			t.Error(err)
		}
		n.shared.Router.Logout("late", h, head)
	})
	<-busy
	f, err := n.handOverRest(s)
	f.decide(resume)
	must(err)
	must(s.talk.Flush())
	s.forget()
	if got := <-rings + <-rings + <-rings; got != 1 {
		t.Errorf("the successor got %d rings, want 1", got)
	}
}
