package fleet

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
)

func withTwoNodes(t *testing.T, test func(t *testing.T, a, b *modelNode)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, rand: rand.New(rand.NewPCG(1, 1)), ring: 8}
		w.start()
		w.start()
		time.Sleep(time.Minute)
		test(t, w.nodes[0], w.nodes[1])
		w.close()
	})
}

func TestResumeFromANodeThatLacksAFollow(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, old, next *modelNode) {
		old.fleet.LacksFollow = func(_ string, groups []string) bool { return slices.Contains(groups, "new") }
		var first, second replay.Resume
		_, _ = old.Login("u", 1, 0, &first)
		announced := make(chan bool, 1)
		if old.fleet.Announce([]string{"u"}, nil, func(ok bool) { announced <- ok }) {
			<-announced
		}
		_, _ = next.Login("u", 2, 0, &second)
		for _, group := range []string{"known", "new"} {
			gap := make(chan bool, 1)
			request := replay.Request{User: "u", Epoch: old.fleet.Epoch, After: first.Pos, LoginPos: second.Pos, Followed: []string{group}}
			next.fleet.Recall(request, func(q *replay.Request, buffer *replay.Snapshot) {
				next.ResumeFrom(q, buffer, &second)
				gap <- second.Gap
			})
			if got := <-gap; got != (group == "new") {
				t.Errorf("following %s: gap is %t", group, got)
			}
		}
	})
}

func TestQuietNeedsEvidenceForTheWholePeriod(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, n, _ *modelNode) {
		f := func(group string, period time.Duration, want bool) {
			_, _ = n.GroupJoin(group, 0)
			quiet := make(chan bool, 1)
			n.fleet.Quiet([]string{group}, period, func(q bool) { quiet <- q })
			if got := <-quiet; got != want {
				t.Errorf("%s for %s: quiet is %t", group, period, got)
			}
		}
		f("a", time.Second, true)
		f("b", time.Hour, false) // longer than the owner has run
		n.fleet.do(func() {
			n.fleet.linger("inherited")
			n.fleet.subscribeAll()
		})
		f("inherited", time.Hour, true)
	})
}
