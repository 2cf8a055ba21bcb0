package routing

import (
	"fmt"
	"maps"
	"testing"
	"time"
)

func TestListIsCompleteAfterARoomWasCrowded(t *testing.T) {
	w := newWorld(t, 1, 3)
	w.limits.RoomUsers = 3
	busy, watcher := w.nodes[0], w.nodes[1]
	attend := func(n *simNode, user, info string, present bool) {
		n.do(func() { n.Attend("room", user, info, present) })
	}
	attend(watcher, "host", "", true)
	for i := range 20 {
		attend(busy, fmt.Sprint("early", i), "", true)
	}
	attend(busy, "ann", "1", true)
	attend(busy, "ann", "2", true)
	attend(busy, "bob", "", true)
	attend(busy, "gone", "", true)
	attend(busy, "gone", "", false)
	w.run(10 * time.Second)
	if v := busy.gateway.room("room"); !v.crowded || len(v.here) != 7 {
		t.Errorf("the gateway has reported %d users, want 7; crowded: %v", len(v.here), v.crowded)
	}
	for i := range 20 {
		attend(busy, fmt.Sprint("early", i), "", false)
	}
	w.run(10 * time.Second)
	want := map[string]string{"host": "", "ann": "2", "bob": ""}
	for _, n := range []*simNode{busy, watcher} {
		if v := n.gateway.room("room"); v.crowded || !maps.Equal(v.all, want) {
			t.Errorf("%s lists %v, want %v; crowded: %v", n.name, v.all, want, v.crowded)
		}
	}
}

func TestVisitorToAFullRoomBringsNoListBack(t *testing.T) {
	w := newWorld(t, 1, 3)
	w.limits.RoomUsers = 20
	f := func(from, to int, present, crowded bool) {
		t.Helper()
		for i := from; i < to; i++ {
			n := w.nodes[i%2]
			n.do(func() { n.Attend("room", fmt.Sprint(i), "", present) })
		}
		w.run(10 * time.Second)
		if v := w.nodes[0].gateway.room("room"); v.crowded != crowded || !crowded && !present && len(v.all) != from {
			t.Errorf("after the users %d to %d, the list has %d users; crowded: %v", from, to, len(v.all), v.crowded)
		}
	}
	f(0, 20, true, false)
	f(20, 21, true, true)
	f(20, 21, false, true)
	f(19, 20, false, true)
	f(18, 19, false, false)
}

func TestListIsCompleteAfterTheLimitIsRaised(t *testing.T) {
	w := newWorld(t, 1, 3)
	w.limits.RoomUsers = 2
	busy, watcher := w.nodes[0], w.nodes[1]
	for i := range 20 {
		busy.do(func() { busy.Attend("room", fmt.Sprint(i), "", true) })
	}
	w.run(10 * time.Second)
	w.limits.RoomUsers = 100
	watcher.do(func() { watcher.Attend("room", "host", "", true) })
	w.run(10 * time.Second)
	if v := watcher.gateway.room("room"); v.crowded || len(v.all) != 21 {
		t.Errorf("the list has %d of 21 users; crowded: %v", len(v.all), v.crowded)
	}
}
