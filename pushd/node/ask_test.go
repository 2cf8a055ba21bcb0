//go:build integration

package node_test

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// startFleet runs nodes that know each other.
func startFleet(t *testing.T, names ...string) []*testnode.Node {
	t.Helper()
	keepers := testkeeper.Start(t, 1, nil)
	var nodes []*testnode.Node
	for _, name := range names {
		nodes = append(nodes, testnode.Start(t, func(c *testnode.Config) {
			c.NodeName, c.Keeper.Addresses, c.Fleet.Listen = name, keepers.Addresses(), "127.0.0.1:0"
		}))
	}
	for _, n := range nodes {
		waitFor(t, n.Name()+" knows all others", func() bool {
			var peers []keeperapi.Peer
			if e := n.Engine(); e != nil {
				peers, _ = e.Peers()
			}
			return len(peers) == len(nodes)-1
		})
	}
	return nodes
}

// come opens a connection of a user until the test ends.
func come(t *testing.T, n *testnode.Node, user string, groups ...string) {
	t.Helper()
	q := "user=" + user
	for _, g := range groups {
		q += "&group=" + g
	}
	resp, err := http.Get("http://" + n.Client() + "/connect?" + q)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	if _, err := resp.Body.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
}

// call asks the server API of a node.
func call(t *testing.T, n *testnode.Node, method, path string, v any) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.PrivateAddr()+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil {
		err = json.Unmarshal(text, v)
	}
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%s %s: %s %s, %v", method, path, resp.Status, text, err)
	}
}

// TestServerAPIAnswersForTheFleet, whichever node is asked.
func TestServerAPIAnswersForTheFleet(t *testing.T) {
	t.Parallel()
	nodes := startFleet(t, "a", "b", "c")
	come(t, nodes[0], "ann", "news")
	come(t, nodes[1], "ann", "news")
	come(t, nodes[1], "bob", "news")
	come(t, nodes[2], "cid", "news")
	members := func(n *testnode.Node, query string) (string, pushdapi.Members) {
		var m pushdapi.Members
		call(t, n, "GET", "/v1/groups/news/members"+query, &m)
		var names []string
		for _, u := range m.Members {
			names = append(names, u.User+strings.Repeat("'", u.Connections-1))
		}
		return strings.Join(names, " "), m
	}
	for _, n := range nodes {
		waitFor(t, n.Name()+" knows all members", func() bool {
			names, m := members(n, "")
			return names == "ann' bob cid" && m.Count == 3 && m.Connections == 4 && !m.More
		})
		if names, m := members(n, "?n=1"); names != "ann'" || m.Count != 3 || !m.More {
			t.Errorf("the first page of %s is %s, %+v", n.Name(), names, m)
		}
		if names, m := members(n, "?n=2&after=ann"); names != "bob cid" || m.Count != 3 || m.More {
			t.Errorf("the second page of %s is %s, %+v", n.Name(), names, m)
		}
		var u pushdapi.UserInfo
		call(t, n, "GET", "/v1/users/ann", &u)
		var at []string
		for _, there := range append(u.Elsewhere, u) {
			for _, s := range there.Sessions {
				at = append(at, there.Node+":"+strings.Join(s.Groups, ","))
			}
		}
		slices.Sort(at)
		if got := strings.Join(at, " "); !u.Online || got != "a:news b:news" || len(u.UnansweredNodes) > 0 {
			t.Errorf("%s finds ann at %q, %+v", n.Name(), got, u)
		}
	}
	var moved pushdapi.Moved
	if call(t, nodes[2], "DELETE", "/v1/groups/news/members/ann", &moved); moved.Connections != 2 {
		t.Errorf("taken out: %+v", moved)
	}
	if names, _ := members(nodes[0], ""); names != "bob cid" {
		t.Errorf("then there are %s", names)
	}
	var kicked pushdapi.Kicked
	if call(t, nodes[2], "DELETE", "/v1/users/ann/sessions?bar=1m", &kicked); kicked.Kicked != 2 {
		t.Errorf("kicked: %+v", kicked)
	}
	for _, n := range nodes {
		resp, err := http.Get("http://" + n.Client() + "/connect?user=ann")
		if err != nil {
			t.Fatal(err)
		}
		if resp.Body.Close(); resp.StatusCode != http.StatusForbidden {
			t.Errorf("%s lets her in: %s", n.Name(), resp.Status)
		}
	}
}
