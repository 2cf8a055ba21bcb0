//go:build integration

package node_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// wantEvents waits until the history has these events, in any order, and maybe others.
func wantEvents(t *testing.T, n *testnode.Node, q pushdapi.HistoryQuery, want ...string) (got []string) {
	t.Helper()
	defer func() {
		if t.Failed() {
			t.Logf("the history has %q", got)
		}
	}()
	waitFor(t, fmt.Sprintf("%+v has %q", q, want), func() bool {
		all, err := n.API.SearchHistory(t.Context(), q)
		if err != nil {
			t.Fatal(err)
		}
		got = nil
		for _, node := range all.Nodes {
			for _, e := range node.Events {
				got = append(got, strings.Join(strings.Fields(fmt.Sprintln(e.Node, e.Event, e.ID, e.User, e.Group, e.Token, e.Reason, strings.TrimPrefix(fmt.Sprint(e.Count), "0"))), " "))
			}
		}
		return !slices.ContainsFunc(want, func(event string) bool { return !slices.Contains(got, event) })
	})
	return got
}

func publishOne(t *testing.T, n *testnode.Node, m pushdapi.Send) {
	t.Helper()
	if m.Data == nil {
		m.Data = []byte(`"payload"`)
	}
	if _, err := n.API.Send(t.Context(), m); err != nil {
		t.Fatal(err)
	}
}

func TestHistoryOfALoneNode(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, func(c *testnode.Config) { c.NodeName, c.Knobs["queue.bytes_max"] = "a", "4KiB" })
	ann := read(t, n, "user=ann&group=news", 0)
	const odd = `../ü "<1>"`
	publishOne(t, n, pushdapi.Send{Users: []string{"ann", "bob"}, ID: odd})
	ann.next("payload")
	wantEvents(t, n, pushdapi.HistoryQuery{ID: odd}, "a published "+odd+" ann (none)", "a written "+odd+" ann", "a absent "+odd+" bob")

	const members = 40
	for i := range members - 1 {
		come(t, n, fmt.Sprint("u", i), "news")
	}
	publishOne(t, n, pushdapi.Send{Group: "news", ID: "small"})
	if got := wantEvents(t, n, pushdapi.HistoryQuery{ID: "small"}, fmt.Sprint("a queued small news ", members)); len(got) != 2 {
		t.Errorf("a message to a group left %q", got)
	}
	large := []byte(`"` + strings.Repeat("x", 5000) + `"`)
	come(t, n, "cy", "quiet")
	publishOne(t, n, pushdapi.Send{User: "cy", ID: "direct", Data: large})
	publishOne(t, n, pushdapi.Send{Group: "quiet", ID: "shared", Data: large})
	wantEvents(t, n, pushdapi.HistoryQuery{User: "cy"}, "a dropped direct cy overflow", "a dropped shared cy quiet overflow")

	if _, err := n.API.KickUser(t.Context(), "ann"); err != nil {
		t.Fatal(err)
	}
	for ann.body.Scan() { // until the kick has taken effect
	}
	ann.conn.Close()
	wantEvents(t, n, pushdapi.HistoryQuery{User: "ann"}, "a closed ann kicked")

	turn(t, n, "history.bytes_max", "0")
	if all, err := n.API.SearchHistory(t.Context(), pushdapi.HistoryQuery{User: "ann"}); err != nil || !all.Nodes[0].Off {
		t.Errorf("with the history off: %+v, %v", all, err)
	}
	for _, q := range []pushdapi.HistoryQuery{{User: "ann", N: pushdapi.EventsMax + 1}, {ID: strings.Repeat("x", 256)}} {
		if _, err := n.API.SearchHistory(t.Context(), q); err == nil {
			t.Errorf("%+v is accepted", q)
		}
	}
}

func TestHistoryOfStoredMessages(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, func(c *testnode.Config) {
		withInbox(c)
		c.NodeName, c.Knobs["inbox.tries_max"] = "a", "1"
	})
	publishOne(t, n, pushdapi.Send{Users: []string{"ann", "bob"}, ID: "bill", Class: "stored"})
	ann := read(t, n, "user=ann&resume=1", 0)
	ann.next("payload")
	pos := ann.pos()
	ann.leave(n)
	ann = read(t, n, "user=ann&resume=1&last="+pos, 0)
	wantEvents(t, n, pushdapi.HistoryQuery{User: "ann"}, "a published bill ann (none)", "a stored bill ann", "a written bill ann", "a acked ann")
	ann.leave(n)
	waitFor(t, "the unacknowledged message is parked", func() bool {
		read(t, n, "user=bob", 0).leave(n)
		h, err := n.API.Messages(t.Context(), "bob")
		return err == nil && h.Parked == 1
	})
	wantEvents(t, n, pushdapi.HistoryQuery{ID: "bill", User: "bob"}, "a parked bill bob")
}

func TestHistoryOfAFleet(t *testing.T) {
	t.Parallel()
	nodes := fleetOf(t, "a", "b")
	a, b := nodes[0], nodes[1]
	ann := read(t, b, "user=ann", 0)
	publishOne(t, a, pushdapi.Send{User: "ann", ID: "m"})
	ann.next("payload")
	for _, n := range nodes {
		wantEvents(t, n, pushdapi.HistoryQuery{ID: "m"}, "a published m ann (none)", "a forwarded m ann", "b queued m ann", "b written m ann")
	}
	if all, err := b.API.SearchHistory(t.Context(), pushdapi.HistoryQuery{ID: "m", Here: true}); err != nil || len(all.Nodes) != 1 || all.Nodes[0].Node != "b" {
		t.Errorf("here=1: %+v, %v", all, err)
	}
}

func TestUsersAppsAddressesAndGroupsAreRanked(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, func(c *testnode.Config) { c.Apps = []string{"shop"} })
	for range 3 {
		read(t, n, "user=shop:ann", 0).leave(n)
	}
	come(t, n, "shop:bob", "shop:hot", "shop:large")
	come(t, n, "shop:cy", "shop:large")
	publishOne(t, n, pushdapi.Send{Users: []string{"shop:bob", "guest"}})
	resp, err := http.Post("http://"+n.PrivateAddr()+"/v1/publish", "application/x-ndjson", strings.NewReader(`{"group":"shop:hot","data":1}`+"\n"+`{"user":"guest","data":1}`))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	f := func(of, want string) {
		t.Helper()
		waitFor(t, of+": "+want, func() bool {
			rows, _ := n.API.Traffic(t.Context(), of)
			var all []string
			for _, r := range rows {
				all = append(all, fmt.Sprint(r.Name, " ", r.Total, "/", r.Members))
			}
			slices.Sort(all)
			return strings.Join(all, ", ") == want
		})
	}
	f(pushdapi.TrafficUsers, "guest 2/0, shop:bob 1/0")
	f(pushdapi.TrafficApps, "shop 2/0")
	f(pushdapi.TrafficGroups, "shop:hot 1/1, shop:large 0/2")
	f(pushdapi.TrafficUserCloses, "shop:ann 3/0")
	f(pushdapi.TrafficAppCloses, "shop 3/0")
	f(pushdapi.TrafficAddressCloses, "127.0.0.1 3/0")
}
