//go:build integration

package backlog_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

func userName(i int) string { return fmt.Sprint("user ", i) }

// Lookups and the cache return the same as a range read, also if the cache is too small, or if the store has deleted
// cached messages.
func TestManyClientsGetWhatEachGetsAlone(t *testing.T) {
	for _, cacheBytes := range []int{0, 100_000, 64 << 20} {
		t.Run(fmt.Sprint(cacheBytes), func(t *testing.T) {
			s := inboxtest.NewServer(t)
			x := inboxtest.Open(t, s, "inbox.messages_max", "70", "inbox.cache_bytes_max", fmt.Sprint(cacheBytes), "inbox.timeout", "30s")
			alone := inboxtest.Open(t, s, "inbox.messages_max", "70")
			const users = 100
			random := rand.New(rand.NewPCG(1, 2))
			skewed := func(int) string { return userName(random.IntN(1 + random.IntN(users))) }
			start := x.Store("keeps the start of the log", "", "0").Seq
			x.Fill(2500, skewed)
			asks := make([]store.Ask, users)
			for i := range asks {
				asks[i] = store.Ask{To: userName(i), Look: true, Floor: i%2 == 0, After: start + random.Uint64N(2500)}
				if i%3 == 0 {
					x.Ack(userName(i), start+1000)
					alone.Ack(userName(i), start+1000)
				}
			}
			compare := func() {
				t.Helper()
				x.Await("the other node", func() bool { return alone.Last() == x.Last() })
				for i, got := range x.Backlog.Serve(t.Context(), asks...) {
					alone.Backlog.DropCache()
					want := alone.Backlog.Serve(t.Context(), asks[i])[0]
					x.Expect(got, inboxtest.Texts(want)...)
					if got.Missed != want.Missed || got.More != want.More || got.Upto != want.Upto || got.Waiting != want.Waiting {
						t.Fatalf("%s gets %+v with others, and %+v alone", userName(i), got, want)
					}
				}
			}
			compare()
			if n, err := x.Backlog.CacheAll(t.Context()); err != nil || n > cacheBytes || n == 0 && cacheBytes > 0 {
				t.Fatalf("the cache has %d bytes: %v", n, err)
			}
			compare()
			x.Fill(500, skewed)
			compare()
		})
	}
}

func TestStormReadsOnlyTheMessagesOfItsClients(t *testing.T) {
	x := inboxtest.Open(t, inboxtest.NewServer(t), "inbox.timeout", "30s")
	const users, others = 100, 10_000
	x.Fill(others+2*users, func(i int) string {
		if i < others {
			return userName(users + i)
		}
		return userName(i % users)
	})
	asks := make([]store.Ask, users)
	for i := range asks {
		asks[i] = store.Ask{To: userName(i), Floor: true, Look: true}
	}
	before := x.Client.Conn.Stats().InMsgs
	for i, got := range x.Backlog.Serve(t.Context(), asks...) {
		x.Expect(got, fmt.Sprint(others+i), fmt.Sprint(others+users+i))
	}
	if n := x.Client.Conn.Stats().InMsgs - before; n > others/3 {
		t.Errorf("the node has received %d messages for %d clients", n, users)
	}
}

func TestClientsOfOneNameShareTheirReads(t *testing.T) {
	x := inboxtest.Open(t, inboxtest.NewServer(t))
	x.Fill(5, func(int) string { return "ann" })
	asks := slices.Repeat([]store.Ask{{To: "ann", Look: true}}, 3000)
	before := x.Client.Conn.Stats().OutMsgs
	for _, got := range x.Backlog.Serve(t.Context(), asks...) {
		x.Expect(got, "0", "1", "2", "3", "4")
	}
	if n := x.Client.Conn.Stats().OutMsgs - before; n > uint64(len(asks)) {
		t.Errorf("%d requests for %d clients", n, len(asks))
	}
}

func TestAFullHeapChangesNoResponse(t *testing.T) {
	s := inboxtest.NewServer(t)
	x := inboxtest.Open(t, s, "inbox.cache_bytes_max", "0", "inbox.timeout", "30s")
	const users = 10
	x.Fill(400, func(i int) string { return userName(min(i%20, users-1)) }) // the last user needs several responses
	asks := make([]store.Ask, users)
	for i := range asks {
		asks[i] = store.Ask{To: userName(i), Look: true, Floor: true}
	}
	want := x.Backlog.Serve(t.Context(), asks...)
	pauses := x.Backlog.FillHeap()
	for i, got := range x.Backlog.Serve(t.Context(), asks...) {
		x.Expect(got, inboxtest.Texts(want[i])...)
		if got.More != want[i].More || got.Upto != want[i].Upto || got.Waiting != want[i].Waiting {
			t.Errorf("%s gets %+v with a full heap, and %+v otherwise", userName(i), got, want[i])
		}
	}
	if *pauses == 0 {
		t.Error("the reads never paused")
	}
}

func TestClientsReadSideBySideWhileTheHeapIsFull(t *testing.T) {
	s := inboxtest.NewServer(t)
	x, spy := inboxtest.Open(t, s, "inbox.cache_bytes_max", "0", "inbox.timeout", "30s"), inboxtest.Open(t, s)
	const users, each = 10, 20
	x.Fill(users*each, func(i int) string { return userName(i % users) })
	asks := make([]store.Ask, users)
	for i := range asks {
		asks[i] = store.Ask{To: userName(i), Look: true, Floor: true}
	}
	queries := make(chan *nats.Msg, 10*users*each)
	_, err := spy.Client.Conn.ChanSubscribe("$JS.API.DIRECT.GET."+streams.Messages, queries)
	if err = errors.Join(err, spy.Client.Conn.Flush()); err != nil {
		t.Fatal(err)
	}
	x.Backlog.FillHeap()
	x.Backlog.Serve(t.Context(), asks...)
	var lookups []uint64
	for len(lookups) < users*each {
		var query struct {
			Subject    string `json:"next_by_subj"`
			Seq, Batch uint64
		}
		if err := json.Unmarshal((<-queries).Data, &query); err != nil {
			t.Fatal(err)
		}
		if query.Subject == "" || strings.ContainsAny(query.Subject, "*>") { // not for a client
			continue
		}
		if query.Batch > 0 {
			t.Fatalf("a range read after %d lookups", len(lookups))
		}
		lookups = append(lookups, query.Seq)
	}
	if !slices.IsSorted(lookups) {
		t.Errorf("the lookups go back in the log: %v", lookups)
	}
}

func TestAnUnansweredReadIsReported(t *testing.T) {
	x := inboxtest.Open(t, inboxtest.NewServer(t))
	wait := func() float64 {
		var figures pushdapi.Inbox
		x.Backlog.Report(&figures)
		return figures.ReadWaitSeconds
	}
	answered := make(chan struct{})
	x.Backlog.Read(store.Ask{To: "ann", Look: true, Got: func(*store.Batch) { answered <- struct{}{} }})
	x.Await("a wait", func() bool { return wait() > 0 })
	<-answered
	x.Await("the end of the wait", func() bool { return wait() == 0 })
}
