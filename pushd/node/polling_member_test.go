//go:build integration

package node_test

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestUserStaysOnlineAndInGroupsBetweenTwoPolls(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	var nodes []*testnode.Node
	for inbox, name := range []string{"a", "b"} {
		nodes = append(nodes, testnode.Start(t, func(c *testnode.Config) {
			c.NodeName, c.Keeper.Addresses, c.Fleet.Listen, c.Fleet.Inbox = name, keepers.Addresses(), "127.0.0.1:0", inbox
			c.Knobs["publish.wait"] = "10s"
		}))
	}
	for _, n := range nodes {
		waitFor(t, n.Name()+" is linked", func() bool { return linked(n) == 1 })
		waitUntilStored(t, n)
	}
	b := &back{t: t, url: "http://" + nodes[1].PrivateAddr()}
	defer b.client.CloseIdleConnections()
	client := &http.Client{Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	last := map[string]string{}
	// poll returns the data that a poll has got. It publishes to the user, so that the poll ends.
	poll := func(user string) (got []string) {
		resp, err := client.Get("http://" + nodes[0].Client() + "/connect?group=room&poll=60&user=" + user + "&last=" + last[user])
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if _, err := nodes[0].API.Send(t.Context(), pushdapi.Send{User: user, Data: []byte(`"end"`)}); err != nil {
			t.Fatal(err)
		}
		for lines := json.NewDecoder(resp.Body); lines.More(); {
			var f struct{ Pos, Data string }
			if err := lines.Decode(&f); err != nil {
				t.Fatal(err)
			}
			last[user], got = cmp.Or(f.Pos, last[user]), append(got, f.Data)
		}
		return got
	}
	if _, err := backEnd(nodes[1]).Follow(t.Context(), "follower", "room"); err != nil {
		t.Fatal(err)
	}
	for _, user := range []string{"removed", "erased", "banned", "follower"} {
		poll(user)
	}
	if _, err := backEnd(nodes[1]).Unfollow(t.Context(), "follower", "room"); err != nil {
		t.Fatal(err)
	}
	changeMember(t, nodes[1], "DELETE", "room", "removed")
	if status, answer := b.ask("", "POST", "/v1/erase", `{"user":"erased"}`); status != http.StatusOK {
		t.Fatal(status, answer)
	}
	if status, answer := b.ask("", "DELETE", "/v1/users/banned/sessions?bar=1h", ""); status != http.StatusOK {
		t.Fatal(status, answer)
	}

	poll("ann")
	if _, answer := b.ask("", "POST", "/v1/online", `{"users":["erased","banned","ann"]}`); !strings.Contains(answer, `"online":["ann"]`) {
		t.Errorf("the users who are online: %s", answer)
	}
	poll("ann")
	if _, answer := b.ask("", "GET", "/v1/users/ann", ""); !strings.Contains(answer, `"online":true`) {
		t.Errorf("the user is %s", answer)
	}
	poll("ann")
	if _, answer := b.ask("", "GET", "/v1/groups/room/members", ""); !strings.Contains(answer, `"members":[{"user":"ann","connections":0}]`) {
		t.Errorf("the members are %s", answer)
	}
	if _, answer := b.ask("", "POST", "/v1/jobs", `{"group":"room","rate":100,"data":"sale"}`); !strings.Contains(answer, `"users":1,`) {
		t.Fatalf("the job is %s", answer)
	}
	waitFor(t, "a poll has the job's message", func() bool { return slices.Contains(poll("ann"), "sale") })
}
