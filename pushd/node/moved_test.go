//go:build integration

package node_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
)

// A position is good on each node while the one that gave it lives.
func TestPositionOfAnotherNode(t *testing.T) {
	t.Parallel()
	nodes := fleetOf(t, "a", "b", "c")
	a, b, c := nodes[0], nodes[1], nodes[2]
	r := read(t, a, "user=u&resume=1", 0)
	last := r.pos()
	r.leave(a)
	for _, n := range []string{"1", "2", "3"} {
		expectSend(t, c, pushdapi.Send{User: "u", ID: "m" + n}, pushdapi.Result{Absent: 1, Kept: 1})
	}
	r = read(t, b, "user=u&resume=1&last="+last, 0)
	r.next(`"m1"`)
	r.next(`"m2"`)
	last = r.pos()
	r.next(`"m3"`)
	expectSend(t, c, pushdapi.Send{User: "u", ID: "m4"}, pushdapi.Result{Delivered: 1})
	r.next(`"m4"`)
	r.leave(b)
	r = read(t, a, "user=u&resume=1&last="+last, 0)
	r.next(`"m3"`)
	r.next(`"m4"`)
	last = r.pos()
	r.leave(a)
	r = read(t, c, "user=u&resume=1&last="+last, 0)
	r.next(`"type":"ping","pos":`)
	expectSend(t, c, pushdapi.Send{User: "u", ID: "m5"}, pushdapi.Result{Delivered: 1})
	r.next(`"m5"`)
	r = read(t, c, "user=v&resume=1&last="+last, 0)
	r.next(`"type":"gap","reason":"replay"`)
}

// Nothing is lost, doubled or told as a gap however often a client moves to another node
// in the middle of what all of them are told to send it.
func TestMovingIsExact(t *testing.T) {
	t.Parallel()
	n := testsize.Pick(1500, 450) // messages from each node
	nodes := fleetOf(t, "a", "b", "c")
	for _, on := range nodes {
		for name, value := range map[string]string{"replay.messages_max": "4096", "queue.messages_max": "65536"} {
			if _, err := on.API.SetKnob(t.Context(), name, pushdapi.KnobSet{Value: value}); err != nil {
				t.Fatal(err)
			}
		}
	}
	rnd := rand.New(rand.NewPCG(1, 2))
	at := 0
	r := read(t, nodes[at], "user=u&resume=1", 0)
	last := r.pos()
	var wg sync.WaitGroup
	defer wg.Wait()
	for i, on := range nodes {
		wg.Go(func() {
			for k := range n {
				if _, err := on.API.Send(t.Context(), pushdapi.Send{User: "u", Data: fmt.Appendf(nil, "%d", i*n+k)}); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	next, moves := [3]int{}, 0
	for next != [3]int{n, n, n} {
		for left := rnd.IntN(100); left > 0 && next != [3]int{n, n, n} && r.body.Scan(); left-- {
			var f struct {
				Type, Pos string
				Data      *int
			}
			if err := json.Unmarshal(r.body.Bytes(), &f); err != nil {
				t.Fatal(err)
			}
			if f.Pos != "" {
				last = f.Pos
			}
			if f.Type == "ping" {
				continue
			}
			if f.Data == nil || *f.Data%n != next[*f.Data/n] {
				t.Fatalf("after %d moves, %v: %s", moves, next, r.body.Text())
			}
			next[*f.Data/n]++
		}
		r.conn.Close()
		moves++
		at = (at + rnd.IntN(3)) % 3
		r = read(t, nodes[at], "user=u&resume=1&last="+last, 0)
		if pos := r.pos(); pos != "" {
			last = pos
		}
	}
	if moves < 20 {
		t.Errorf("it has moved %d times only", moves)
	}
}

func TestMovingClientGetsTheMessagesOfItsGroupsAndBroadcasts(t *testing.T) {
	t.Parallel()
	nodes := fleetOf(t, "a", "b")
	a, b := nodes[0], nodes[1]
	r := read(t, a, "user=u&resume=1&group=room", 0)
	last := r.posWithSum()
	r.leave(a)
	toRoom(t, b, "first")
	if _, err := b.API.Broadcast(t.Context(), pushdapi.Send{Data: []byte(`"second"`)}); err != nil {
		t.Fatal(err)
	}
	r = read(t, b, "user=u&resume=1&group=room&last="+last, 0)
	r.next(`"data"`)
	got := r.body.Text()
	r.next(`"data"`)
	if got += r.body.Text(); !strings.Contains(got, "first") || !strings.Contains(got, "second") {
		t.Errorf("got %s", got)
	}
}

// A client that changes nodes with a position without a sum gets a gap only if its groups have had a message.
func TestMovingTellsOfMissedRooms(t *testing.T) {
	t.Parallel()
	nodes := fleetOf(t, "a", "b")
	a, b := nodes[0], nodes[1]
	f := func(user, query string, missed func()) (first string) {
		t.Helper()
		r := read(t, a, "user="+user+query, 0)
		last := r.withoutSum(r.pos())
		r.leave(a)
		missed()
		r = read(t, b, "user="+user+query+"&last="+last, 0)
		defer r.leave(b)
		if _, err := b.API.Send(t.Context(), pushdapi.Send{User: user, ID: "next", Data: []byte("1")}); err != nil {
			t.Fatal(err)
		}
		for r.body.Scan() && r.atPing() { // the hello or a ping has the new position
		}
		return r.body.Text()
	}
	const nothing, gap = `"id":"next"`, `"type":"gap","reason":"replay"`
	expect := func(got, want string) {
		t.Helper()
		if !strings.Contains(got, want) {
			t.Errorf("the first frame is %s, want %s", got, want)
		}
	}
	expect(f("u", "&resume=1&group=room", func() {}), nothing)
	expect(f("v", "&resume=1&group=room", func() { expectSend(t, a, pushdapi.Send{Group: "room"}, pushdapi.Result{}) }), gap)
	expect(f("w", "&resume=1&group=hall", func() {}), nothing)
	expect(f("x", "&resume=1", func() {
		if _, err := a.API.Broadcast(t.Context(), pushdapi.Send{Data: []byte("1")}); err != nil {
			t.Error(err)
		}
	}), gap)
}

// What a node holds outlives it: others have it when it stops, and what comes later.
func TestStoppedNodeHandsOnWhatItHolds(t *testing.T) {
	t.Parallel()
	nodes := fleetOf(t, "a", "b", "c")
	a, b, c := nodes[0], nodes[1], nodes[2]
	const users = 40
	last := make([]string, users)
	kept := pushdapi.Result{Absent: 1, Kept: 1}
	for i := range last {
		r := read(t, a, fmt.Sprintf("user=u%d&resume=1", i), 0)
		expectSend(t, b, pushdapi.Send{User: fmt.Sprint("u", i), ID: "had"}, pushdapi.Result{Delivered: 1})
		r.next(`"had"`)
		last[i] = r.pos()
		r.conn.Close()
	}
	a.Eventually("all have left", func(s *pushdapi.Stats) bool { return s.Users == 0 })
	for i := range last {
		expectSend(t, c, pushdapi.Send{User: fmt.Sprint("u", i), ID: "before"}, kept)
	}
	a.Stop()
	for i := range last {
		if _, err := b.API.Send(t.Context(), pushdapi.Send{User: fmt.Sprint("u", i), ID: "after", Data: []byte("1")}); err != nil {
			t.Fatal(err) // what is answered depends on whether the others know yet that a is gone
		}
		r := read(t, nodes[1+i/2%2], fmt.Sprintf("user=u%d&resume=1&last=%s", i, last[i]), 0)
		r.next(`"before"`)
		r.next(`"after"`)
		r.conn.Close()
	}
}

// Who has moved does not get again, when his old node stops, what only that one had.
func TestHandingOnDoublesNothing(t *testing.T) {
	t.Parallel()
	nodes := fleetOf(t, "a", "b")
	a, b := nodes[0], nodes[1]
	read(t, b, "user=u&resume=1", 0).leave(b)
	r := read(t, a, "user=u&resume=1", 0)
	send(t, a, "u", `"both"`)
	if _, err := a.API.SendHere(t.Context(), pushdapi.Send{User: "u", Data: []byte(`"only a"`)}); err != nil {
		t.Fatal(err)
	}
	r.next("both")
	r.next("only a")
	r.leave(a)
	r = read(t, b, "user=u&resume=1&last="+r.pos(), 0)
	r.next(`"type":"ping"`)
	a.Stop()
	send(t, b, "u", `"next"`)
	r.next("next")
}
