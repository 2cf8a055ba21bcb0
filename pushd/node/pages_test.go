//go:build integration

package node_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"

	"github.com/pushfleet/pushfleet/client/backend"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// entry is a message in a page.
type entry struct {
	Seq      uint64
	Time     int64
	ID, Data string
	Replaced bool
}

// pagesOf reads a whole history in pages of n messages, from the newest if backward is set.
func pagesOf(t *testing.T, n *testnode.Node, page pushdapi.Page, backward bool) (all []entry) {
	t.Helper()
	if !backward {
		page.After = new(uint64(0))
	}
	for {
		h, err := n.API.Page(t.Context(), page)
		if err != nil || len(h.Messages) > page.N || h.More && len(h.Messages) < page.N {
			t.Fatalf("page %+v: %s, %v", page, h.Messages, err)
		}
		entries := make([]entry, len(h.Messages))
		for i, text := range h.Messages {
			if err := json.Unmarshal(text, &entries[i]); err != nil || entries[i].Time == 0 {
				t.Fatalf("entry %s: %v", text, err)
			}
		}
		if backward {
			all = slices.Concat(entries, all)
		} else {
			all = append(all, entries...)
		}
		switch {
		case !h.More:
			return all
		case backward:
			page.Before = all[0].Seq
		default:
			page.After = new(all[len(all)-1].Seq)
		}
	}
}

// inEachStore runs a test with a lone node, with an external NATS, and with a gateway of three replicas.
func inEachStore(t *testing.T, limit int, test func(*testing.T, *testnode.Node)) {
	configure := func(c *testnode.Config) { withInbox(c); c.Knobs["inbox.messages_max"] = fmt.Sprint(limit) }
	for name, start := range map[string]func(*testing.T) *testnode.Node{
		"embedded": func(t *testing.T) *testnode.Node { return testnode.Start(t, configure) },
		"external": func(t *testing.T) *testnode.Node {
			return testnode.Start(t, func(c *testnode.Config) { configure(c); c.Fleet.NATS = testnode.StartNATS(t).URL })
		},
		"gateway": func(t *testing.T) (n *testnode.Node) {
			keepers := testkeeper.Start(t, 1, nil)
			for i, inbox := range []int{3, 3, 3, 0} {
				n = testnode.Start(t, func(c *testnode.Config) {
					configure(c)
					c.NodeName, c.Keeper.Addresses, c.Fleet.Listen, c.Fleet.Inbox = fmt.Sprint("node", i), keepers.Addresses(), "127.0.0.1:0", inbox
				})
			}
			waitFor(t, "a forwarder", func() bool { s := n.Stats().Inbox; return s != nil && s.Forwarder != "" && len(n.Stats().Links) == 3 })
			return n
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := start(t)
			waitUntilStored(t, n)
			test(t, n)
		})
	}
}

// The model is a list, which loses its oldest message beyond the limit.
func TestPagesFollowAModelOfEditsAndDeletions(t *testing.T) {
	t.Parallel()
	const limit, steps = 6, 90
	inEachStore(t, limit, func(t *testing.T, n *testnode.Node) {
		for seed, to := range []pushdapi.Page{{Group: "room"}, {User: "ann"}} {
			random := rand.New(rand.NewPCG(uint64(seed), 1))
			var want []entry
			for step := range steps {
				text, at, action := fmt.Sprint("text ", step), random.IntN(max(1, len(want))), random.IntN(10)
				switch {
				case step%40 == 39:
					wipe(t, n)
				case action < 4 || len(want) == 0:
					id := fmt.Sprint("m", step)
					seq := publishText(t, n, pushdapi.Send{User: to.User, Group: to.Group, Class: "stored", ID: id}, text)
					want = append(want[max(0, len(want)+1-limit):], entry{Seq: seq, ID: id, Data: text})
				case action < 9:
					if seq := publishText(t, n, pushdapi.Send{User: to.User, Group: to.Group, Replace: true, ID: want[at].ID}, text); seq != want[at].Seq {
						t.Fatalf("step %d: the edit of %+v has the place %d", step, want[at], seq)
					}
					want[at].Data, want[at].Replaced = text, true
				default:
					deleteMessages(t, n, backend.Deletion{User: to.User, Group: to.Group, ID: want[at].ID})
					want = slices.Delete(want, at, at+1)
				}
				for _, backward := range []bool{true, false} {
					to.N = 1 + random.IntN(limit+1)
					got := pagesOf(t, n, to, backward)
					if last := len(want) - 1; last >= 0 && want[last].Time == 0 && len(got) == len(want) {
						want[last].Time = got[last].Time
					}
					if !slices.Equal(got, want) {
						t.Fatalf("step %d, action %d, %+v, backward %t:\n got %v\nwant %v", step, action, to, backward, got, want)
					}
				}
			}
		}
	})
}

func TestPagesOnStreamsAndTheirErrors(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, func(c *testnode.Config) {
		withInbox(c)
		c.Knobs["groups.history"], c.Knobs["inbox.messages_max"] = "room", "200"
	})
	waitUntilStored(t, n)
	var seqs []uint64
	for i := range 150 {
		seqs = append(seqs, publishText(t, n, pushdapi.Send{Group: "room", Class: "stored"}, fmt.Sprint(i)))
	}
	f := func(query string, from, to int, more bool) {
		t.Helper()
		c := read(t, n, "user=ann&subscribe=room&"+query, 0)
		for c.body.Scan() && !strings.Contains(c.body.Text(), `"type":"history"`) { // the last message may still arrive live
		}
		var page struct {
			Messages []entry
			More     bool
		}
		if err := json.Unmarshal(c.body.Bytes(), &page); err != nil || page.More != more ||
			!slices.EqualFunc(page.Messages, seqs[from:to], func(e entry, seq uint64) bool { return e.Seq == seq }) {
			t.Errorf("%s: %s, %v", query, c.body.Bytes(), err)
		}
	}
	f("history=newest&history_n=30", 120, 150, true)
	f("history=newest&history_n=150", 0, 150, false)
	f(fmt.Sprint("history=newest&history_n=30&history_before=", seqs[20]), 0, 20, false)
	f(fmt.Sprint("history=newest&history_before=", seqs[100]), 36, 100, true)
	f("history=0", 0, 64, true)
	f("history=0&history_n=130", 0, 130, true)
	f(fmt.Sprint("history=", seqs[3], "&history_before=", seqs[9]), 4, 9, false)

	for query, want := range map[string]string{"limit=30": `unknown parameter \"limit\"`, "n=0": "from 1 to 1000", "n=1001": "from 1 to 1000",
		"before=x": "seq of a message", "n=1&n=2": "more than once", "n=%zz": "cannot parse"} {
		for _, path := range []string{"/v1/groups/room/messages?", "/v1/users/ann/messages?"} {
			if status, body := callAPI(t, n, "GET", path+query, ""); status != 400 || !strings.Contains(body, want) {
				t.Errorf("%s%s: %d %s", path, query, status, body)
			}
		}
	}
}

func TestPageIncludesTheNamedPositionAndAllEdits(t *testing.T) {
	t.Parallel()
	inEachStore(t, 100, func(t *testing.T, n *testnode.Node) {
		for i := range 30 {
			m := pushdapi.Send{Group: "room", Class: "stored", ID: fmt.Sprint("m", i)}
			seq, text := publishText(t, n, m, "first"), "first"
			if i >= 20 {
				text = "second"
				publishText(t, n, pushdapi.Send{Group: "room", Replace: true, ID: m.ID}, text)
			}
			status, body := callAPI(t, n, "GET", fmt.Sprint("/v1/groups/room/messages?n=1&including=", seq), "")
			var page struct{ Messages []entry }
			if err := json.Unmarshal([]byte(body), &page); err != nil || len(page.Messages) != 1 || page.Messages[0].Seq != seq || page.Messages[0].Data != text {
				t.Fatalf("message %d: %d %s", i, status, body)
			}
		}
	})
}

func TestAPageAndTheLiveMessagesLeaveNoHole(t *testing.T) {
	t.Parallel()
	inEachStore(t, 1000, func(t *testing.T, n *testnode.Node) {
		if _, err := n.API.SetKnob(t.Context(), "groups.history", pushdapi.KnobSet{Value: "room"}); err != nil {
			t.Fatal(err)
		}
		for sent := 1; sent <= 40; sent++ {
			publishText(t, n, pushdapi.Send{Group: "room", Class: "stored"}, fmt.Sprint("text ", sent))
			conn, early, _, err := ws.Dial(t.Context(), fmt.Sprintf("ws://%s/connect?user=u%d&subscribe=room", n.Client(), sent))
			if err != nil {
				t.Fatal(err)
			}
			if err := wsutil.WriteClientText(conn, []byte(`{"ref":1,"type":"history","group":"room","n":100}`)); err != nil {
				t.Fatal(err)
			}
			member, got := newVisitor(t, conn, early), ""
			for i := 1; i <= sent; i++ {
				for !strings.Contains(got, fmt.Sprintf(`"text %d"`, i)) {
					got += member.await(`"text `)
				}
			}
			conn.Close()
		}
	})
}
