package router

import (
	"fmt"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
)

func (b *bench) joinAndLeave(t *testing.T, group string, after uint32) {
	t.Helper()
	index, err := b.GroupJoin(group, 0)
	if err != nil {
		t.Fatal(err)
	}
	b.now += after
	b.GroupLeave(index, 0)
}

func TestOnlyAClientsOwnGroupsCauseAGap(t *testing.T) {
	f := func(sameGroup bool, away uint32, want bool) {
		t.Helper()
		b := newBench(t, 100)
		defer b.close()
		busy := "own"
		for i := 0; !sameGroup && (busy == "own" || b.Activity.Key([]byte(busy)) != b.Activity.Key([]byte("own"))); i++ {
			busy = fmt.Sprint("other-", i)
		}
		link := b.login(t, "u", 1, &replay.Resume{})
		b.joinAndLeave(t, "own", 10)
		b.Drop(h(1), link)
		b.now += away
		b.Activity.Expire()
		b.Send([]byte(busy))
		q := &replay.Resume{HasPos: true, Epoch: true, Groups: []string{"own"}}
		b.login(t, "u", 1, q)
		if got := b.Activity.Missed(q, 1000); got != want {
			t.Errorf("a message to %s after %d ms: gap %t, want %t", busy, away, got, want)
		}
	}
	f(false, 10, false)
	f(true, 10, true)
	f(true, 100_000, true) // the watch has ended
}
