package answers

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
)

func TestANodeThatWasCutOffAsksBeforeItShowsOrEndsAnAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := New(Config{Knobs: NewKnobs(knob.NewRegistry()), LatestDeletion: func() int64 { return 0 }, Changed: func(string) {}})
		open := State{Key: Key{"chat", "a1"}, Began: time.Now().UnixMicro(), Text: []byte("half"), Count: 1}
		table.Merge(open)
		table.Listen(open.Key)
		table.Hold(open.Key)
		if tails, stale := table.SoFar("chat"); len(tails) != 1 || stale {
			t.Fatalf("a holder shows %q, stale: %t", tails, stale)
		}

		table.Doubt()
		time.Sleep(5 * time.Minute)
		if tails, stale := table.SoFar("chat"); len(tails) != 0 || !stale {
			t.Errorf("a node in doubt shows %q, stale: %t", tails, stale)
		}
		if work := table.Sweep([]string{"other"}); len(work.Endings) != 0 || len(work.Doubted) != 1 {
			t.Errorf("its sweep gives %+v", work)
		}
		finished := open
		finished.Last = 2
		table.Merge(finished)
		if !table.Hold(open.Key) {
			t.Error("the member is forgotten")
		}
		if tails, _ := table.SoFar("chat"); len(tails) != 0 || len(table.Sweep(nil).Endings) != 0 {
			t.Errorf("the finished answer is still open: %q", tails)
		}
	})
}
