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

// A poll often ends with the first of two messages. The next polls then get the second, on any node.
func TestPollsMissNothing(t *testing.T) {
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
		got, gap := poll(nodes[i/2%2], room, room)
		for got < 2 && !gap {
			more := 0
			more, gap = poll(nodes[(i+1)/2%2])
			got += more
		}
		if got != 2 || gap {
			t.Fatalf("poll %d has %d of 2 messages, gap: %v", i, got, gap)
		}
	}
	for _, next := range nodes { // a response is lost on the way
		poll(nodes[0], user)
		had := last
		poll(nodes[0], room)
		last = had
		if got, gap := poll(next); got != 1 || gap {
			t.Errorf("after a lost response on node %s: %d messages, gap: %v", next.Name(), got, gap)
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
