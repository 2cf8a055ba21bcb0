//go:build integration

package node_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
)

// Of two messages in a row a poll often ends with the first. Then the next one has the second or a gap,
// on whichever node; and after a single message there is no gap.
func TestPollsMissNothingUnawares(t *testing.T) {
	t.Parallel()
	nodes, last := fleetOf(t, "a", "b"), ""
	client := &http.Client{Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	poll := func(on *testnode.Node, messages ...pushdapi.Send) (got int, gap bool) {
		resp, err := client.Get("http://" + on.Client() + "/connect?user=u&group=room&poll=60&last=" + last)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		var sent sync.WaitGroup
		for _, m := range messages {
			m.Data = []byte("1")
			sent.Go(func() { _, _ = on.API.Send(t.Context(), m) }) // the poll tells
		}
		sent.Wait()
		for lines := json.NewDecoder(resp.Body); lines.More(); {
			var f struct{ Type, Pos, Group string }
			if err := lines.Decode(&f); err != nil {
				t.Fatal(err)
			}
			if last, gap = cmp.Or(f.Pos, last), gap || f.Type == "gap"; f.Group != "" {
				got++
			}
		}
		return got, gap
	}
	room, user := pushdapi.Send{Group: "room"}, pushdapi.Send{User: "u"}
	for i := range 100 {
		if got, gap := poll(nodes[0], room); got != 1 || gap {
			t.Fatalf("poll %d has %d messages, gap: %v", i, got, gap)
		}
	}
	for i := range testsize.Pick(200, 40) {
		got, _ := poll(nodes[i/2%2], room, room)
		if _, gap := poll(nodes[(i+1)/2%2], user); got < 2 && !gap {
			t.Fatalf("poll %d has %d of 2 messages, and no gap follows", i, got)
		}
	}
	// An answer is lost on the way: one with a message, or one with the gap for a message.
	for _, next := range nodes {
		for _, between := range []bool{false, true} {
			poll(nodes[0], user)
			had := last
			if between {
				_, _ = nodes[0].API.Send(t.Context(), pushdapi.Send{Group: "room", Data: []byte("1")}) // to nobody
				poll(nodes[0], user)
			} else {
				poll(nodes[0], room)
			}
			last = had
			if _, gap := poll(next, user); !gap {
				t.Errorf("no gap after a lost answer; sent between two polls: %v, same node: %v", between, next == nodes[0])
			}
		}
	}
}

func TestAHelloMeansReachable(t *testing.T) {
	t.Parallel()
	nodes := fleetOf(t, "a", "b")
	for i := range 100 {
		m := pushdapi.Send{Group: fmt.Sprint("room", i)}
		for k, on := range nodes {
			read(t, on, fmt.Sprintf("user=u%d&group=%s", i, m.Group), 0)
			expectSend(t, nodes[0], m, pushdapi.Result{Delivered: uint64(k + 1)})
		}
	}
}

// A client that has had nothing but its hello gets what another one has acknowledged since.
func TestAnotherClientDoesNotAcknowledgeForAll(t *testing.T) {
	n := testnode.Start(t, withInbox)
	store(t, n, "nobody", "the store is open")
	idle := read(t, n, "user=u&resume=1", 0)
	idle.leave(n)
	store(t, n, "u", "m1")
	other := read(t, n, "user=u&resume=1", 0)
	other.next("m1")
	read(t, n, "user=u&resume=1&last="+other.pos(), 0)
	store(t, n, "u", "m2")
	read(t, n, "user=u&resume=1&last="+idle.pos(), 0).next("m1")
}
