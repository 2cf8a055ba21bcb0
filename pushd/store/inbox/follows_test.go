package inbox

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// What nodes are told at the same moment holds, on all of them and over restarts.
func TestFollow(t *testing.T) {
	s := newStore(t)
	x, y := open(t, s), open(t, s)
	follow := func(b *box, group string, in bool) {
		t.Helper()
		if _, err := b.Follow(t.Context(), "alice", group, in); err != nil {
			t.Error(err)
		}
	}
	var all sync.WaitGroup
	for i := range 20 {
		all.Go(func() { follow([]*box{x, y}[i%2], fmt.Sprint("g", i), true) })
	}
	all.Wait()
	follow(x, "g7", false)
	follow(x, "g7", false)
	follow(y, "g8", true) // again
	if got := x.Follows("alice"); len(got) != 19 || slices.Contains(got, "g7") {
		t.Errorf("who has changed it knows %q", got)
	}
	y.wait("the other node", func() bool { return len(y.Follows("alice")) == 19 })
	for _, b := range []*box{x, y} {
		b.Close()
	}
	s.end()
	s.start()
	z := open(t, s)
	z.wait("a new node", func() bool { return len(z.Follows("alice")) == 19 })
	if got := z.Follows("bob"); got != nil {
		t.Errorf("bob follows %q", got)
	}
}

func TestFollowHasABound(t *testing.T) {
	x := open(t, newStore(t))
	for i := range store.FollowsMax {
		if _, err := x.Follow(t.Context(), "u", fmt.Sprint(i), true); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := x.Follow(t.Context(), "u", "more", true); err != store.ErrFollows {
		t.Errorf("one too many: %v", err)
	}
}

// The table keeps what it is told while it gives room back.
func TestFollowsAreTidied(t *testing.T) {
	var f follows
	f.init(nil)
	want := map[uint64]string{}
	for i := range uint64(100_000) {
		user := i * 7 % 1000
		groups := strings.Fields([]string{"", "a", "b c", "d e f"}[i/1000%4] + fmt.Sprint(" g", i/10_000))
		if i%3 == 0 {
			groups = nil
		}
		f.set(user, groups)
		want[user] = fmt.Sprint(groups)
	}
	for user, groups := range want {
		if got := fmt.Sprint(f.of(user)); got != groups {
			t.Fatalf("user %d follows %s, want %s", user, got, groups)
		}
	}
	if len(f.lists) > 1<<17 {
		t.Errorf("%d words for %d users", len(f.lists), len(want))
	}
}
