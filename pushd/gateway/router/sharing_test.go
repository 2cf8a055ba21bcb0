package router

import (
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

func TestFurtherUserIsRoutedOnceTheOtherNodesKnow(t *testing.T) {
	b := newBench(t, 100)
	defer b.close()
	var told []string
	var release func()
	b.share = func(users []string, done func()) { told, release = slices.Sorted(slices.Values(users)), done }
	expectTold := func(want ...string) {
		t.Helper()
		if !slices.Equal(told, want) {
			t.Errorf("told of %v, want %v", told, want)
		}
		told = nil
	}
	expectRouted := func(user string, want ...push.Handle) {
		t.Helper()
		got, _, _ := b.Route([]byte(user), 0, 0, nil)
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("%s is routed to %v, want %v", user, got, want)
		}
	}
	head, _ := b.Login("a", h(1), 0, nil)
	b.Login("b", h(2), 0, nil)
	head, _ = b.LoginFurther("a", h(1), head) // renews a token
	expectTold()

	head, _ = b.Login("b", h(1), head, nil)
	expectTold("a", "b")
	expectRouted("a", h(1))
	expectRouted("b", h(2))
	release()
	expectRouted("b", h(1), h(2))

	head, _ = b.Logout("b", h(1), head)
	expectTold("b")
	head, _ = b.Logout("a", h(1), head)
	expectTold("a")
	b.LoginFurther("c", h(1), head)
	expectTold("c")
	expectRouted("c")
	release()
	expectRouted("c", h(1))

	head, _ = b.Resume("d", h(3), 0)
	expectTold()
	b.Resume("e", h(3), head)
	expectTold("d", "e")
	expectRouted("e", h(3))
}
