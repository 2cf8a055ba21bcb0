//go:build integration

package node_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// follows makes a request about what a user follows, and returns its status and answer. Like a back end, it
// repeats the request while the node responds with 503.
func follows(t *testing.T, n *testnode.Node, method, path string) (status int, answer string) {
	t.Helper()
	waitFor(t, "the store responds to "+method+" "+path, func() bool {
		status, answer = followsOnce(t, n, method, path)
		return status != http.StatusServiceUnavailable
	})
	return status, answer
}

func followsOnce(t *testing.T, n *testnode.Node, method, path string) (status int, answer string) {
	t.Helper()
	r, _ := http.NewRequestWithContext(t.Context(), method, "http://"+n.PrivateAddr()+"/v1/users/"+path, http.NoBody)
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	var a struct {
		pushdapi.Follows
		Error string
	}
	if err := json.NewDecoder(resp.Body).Decode(&a); err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, strings.Join(a.Groups, " ") + a.Error
}

// Who follows a group gets what it is sent wherever he is, and when he comes back.
func TestFollowers(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	start := func(name string, inbox int) *testnode.Node {
		return testnode.Start(t, func(c *testnode.Config) {
			c.NodeName, c.Keeper.Addresses, c.Fleet.Listen, c.Fleet.Inbox = name, keepers.Addresses(), "127.0.0.1:0", inbox
		})
	}
	a, b := start("a", 1), start("b", 0)
	for _, n := range []*testnode.Node{a, b} {
		waitFor(t, n.Name()+" knows the inbox", func() bool {
			got, err := n.API.Send(t.Context(), pushdapi.Send{User: "nobody", Class: "stored", Data: []byte("1")})
			return err == nil && got.Stored == 1
		})
	}
	member := read(t, b, "user=member&group=news", 0)
	storeToGroup(t, a, "news", "before anybody follows")
	member.next("before anybody follows") // so b has read it before the follower connects
	member.leave(b)
	there := read(t, b, "user=u", 0)
	if status, got := follows(t, a, "PUT", "u/groups/news"); status != http.StatusOK || got != "news" {
		t.Fatalf("PUT answers %d %s", status, got)
	}
	storeToGroup(t, a, "news", "m1")
	there.next("m1")
	there.leave(b)

	storeToGroup(t, b, "news", "m2")
	c := read(t, a, "user=u&resume=1", 0) // it has acknowledged nothing
	c.next("m1")
	c.next("m2")
	storeToGroup(t, b, "news", "m3")
	c.next("m3")
	pos := c.pos()
	c.leave(a)
	storeToGroup(t, b, "news", "m4")
	c = read(t, a, "user=u&resume=1&last="+pos, 0)
	c.next("m4")
	c.leave(a)
	c = read(t, a, "user=u", 0) // behind that position
	c.next("m4")
	if status, got := follows(t, b, "DELETE", "u/groups/news"); status != http.StatusOK || got != "" {
		t.Fatalf("DELETE answers %d %s", status, got)
	}
	waitFor(t, "u has left the group", func() bool {
		got, err := a.API.Send(t.Context(), pushdapi.Send{Group: "news", Data: []byte(`"probe"`)})
		return err == nil && got.Delivered == 0
	})
}

func TestToFollowNeedsAnInbox(t *testing.T) {
	n := testnode.Start(t, nil)
	for _, call := range []string{"PUT u/groups/news", "DELETE u/groups/news", "GET u/groups"} {
		method, path, _ := strings.Cut(call, " ")
		if status, got := follows(t, n, method, path); status != http.StatusNotFound || !strings.Contains(got, "--inbox 1") {
			t.Error(fmt.Sprint(call, ": ", status, " ", got))
		}
	}
}
