//go:build integration

package node_test

import (
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// expectResponse checks that the response to a request of the server API contains a text.
func expectResponse(t *testing.T, n *testnode.Node, method, path, body, want string) {
	r, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.PrivateAddr()+path, strings.NewReader(body))
	if err != nil {
		t.Error(err)
		return
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Error(err)
		return
	}
	defer resp.Body.Close()
	if text, err := io.ReadAll(resp.Body); err != nil || !strings.Contains(string(text), want) {
		t.Errorf("%s %s: %s %s, %v; want %s", method, path, resp.Status, text, err, want)
	}
}

// A taken port keeps the restarted gateway in the state that normally lasts a fraction of a second.
func TestUnlinkedNodeDoesNotAnswerAsIfAlone(t *testing.T) {
	t.Parallel()
	keepers, dir := testkeeper.Start(t, 1, nil), t.TempDir()
	testnode.Start(t, func(c *testnode.Config) {
		withInbox(c)
		c.NodeName, c.Keeper.Addresses, c.Fleet.Listen = "b", keepers.Addresses(), "127.0.0.1:0"
	})
	a := testnode.Start(t, func(c *testnode.Config) {
		c.NodeName, c.Keeper.Addresses, c.Fleet.Listen, c.StateDir = "a", keepers.Addresses(), "127.0.0.1:0", dir
	})
	waitFor(t, "the nodes are linked", func() bool { return linked(a) == 1 })
	a.Stop()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	a = testnode.Start(t, func(c *testnode.Config) {
		c.NodeName, c.Keeper.Addresses, c.Fleet.Listen, c.StateDir = "a", []string{dir + "/absent.sock"}, taken.Addr().String(), dir
		c.Knobs["inbox.timeout"] = "1s"
	})
	var calls sync.WaitGroup
	f := func(method, path, body, want string) {
		calls.Go(func() { expectResponse(t, a, method, path, body, want) })
	}
	const incomplete = `"unanswered_nodes":["b"]`
	f("GET", "/v1/users/ann", "", incomplete)
	f("GET", "/v1/users/ann/history", "", incomplete)
	f("DELETE", "/v1/users/ann/sessions?bar=1m", "", incomplete)
	f("GET", "/v1/groups/news/members", "", incomplete)
	f("DELETE", "/v1/groups/news/members/ann", "", `"code":"store"`) // the admission must end there
	f("GET", "/v1/users/ann/messages", "", `"code":"store"`)
	f("POST", "/v1/send", `{"user":"ann","class":"stored","data":1}`, `"code":"store"`)
	calls.Wait()
}

func TestNodeWithoutAListOfNodesSaysSo(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, func(c *testnode.Config) { c.Keeper.Addresses = []string{c.StateDir + "/absent.sock"} })
	expectResponse(t, n, "DELETE", "/v1/users/ann/sessions", "", `"unanswered_nodes":["(unknown nodes)"]`)
	lone := testnode.Start(t, testnode.Embedded)
	expectResponse(t, lone, "DELETE", "/v1/users/ann/sessions", "", `{"kicked":0}`)
}
