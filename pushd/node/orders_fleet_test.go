//go:build integration

package node_test

import (
	"net/http"
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestNewNodeGetsBansAndOverrides(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	start := func(name string) *testnode.Node {
		return testnode.Start(t, func(c *testnode.Config) {
			c.NodeName, c.Keeper.Addresses, c.Fleet.Listen = name, keepers.Addresses(), "127.0.0.1:0"
		})
	}
	status := func(method, url string) int {
		r, _ := http.NewRequestWithContext(t.Context(), method, url, nil)
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		return response.StatusCode
	}
	api := "http://" + start("a").PrivateAddr() + "/v1/"
	status("DELETE", api+"users/carl/sessions?bar=1h")
	status("PUT", api+"groups/staff/members/ann")
	b := start("b")
	read(t, b, "user=ann", 0)
	waitFor(t, "the ban applies", func() bool { return status("GET", "http://"+b.Client()+"/connect?user=carl") == http.StatusForbidden })
	waitFor(t, "ann is in her group", func() bool {
		u, err := b.API.User(t.Context(), "ann")
		return err == nil && len(u.Sessions) == 1 && len(u.Sessions[0].Groups) == 1
	})
}

func TestBanThatCannotBeRecordedClosesConnections(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	start := func(name string) *testnode.Node {
		return testnode.Start(t, func(c *testnode.Config) {
			c.NodeName, c.Keeper.Addresses, c.Fleet.Listen, c.Knobs["orders.max"] = name, keepers.Addresses(), "127.0.0.1:0", "0"
		})
	}
	a, b := start("a"), start("b")
	read(t, a, "user=carl", 0)
	read(t, b, "user=carl", 0)
	waitFor(t, "the nodes are linked", func() bool {
		u, err := a.API.User(t.Context(), "carl")
		return err == nil && len(u.Elsewhere) == 1
	})
	r, _ := http.NewRequestWithContext(t.Context(), "DELETE", "http://"+a.PrivateAddr()+"/v1/users/carl/sessions?bar=1h", nil)
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	if response.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("got %s, want 503", response.Status)
	}
	for _, n := range []*testnode.Node{a, b} {
		waitFor(t, "the connection is closed, and the node reports the problem", func() bool {
			s, err := n.API.Stats(t.Context())
			return err == nil && s.ClosedBy["kicked"] == 1 &&
				slices.ContainsFunc(s.Problems, func(p pushdapi.Problem) bool { return p.Code == pushdapi.ProblemOrdersFull })
		})
	}
}
