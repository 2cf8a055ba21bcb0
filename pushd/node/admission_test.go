//go:build integration

package node_test

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// startWithTokens starts a node whose clients authenticate, and waits for the fleet's store.
func startWithTokens(t *testing.T, edit func(*testnode.Config)) *testnode.Node {
	t.Helper()
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(roomSecret), 0o600); err != nil {
		t.Fatal(err)
	}
	n := testnode.Start(t, func(c *testnode.Config) {
		c.Auth, c.JWT.HS256SecretFile = "jwt", file
		edit(c)
	})
	waitFor(t, "the store works", func() bool {
		got, err := n.API.Send(t.Context(), pushdapi.Send{User: "nobody", Class: "stored", Data: []byte("1")})
		return err == nil && got.Stored == 1
	})
	return n
}

// resumeAs connects a user whose token names groups.
func resumeAs(t *testing.T, n *testnode.Node, user, last string, groups ...string) *reader {
	t.Helper()
	return read(t, n, "resume=1&last="+last+"&token="+signed(claims{"sub": user, "groups": groups}), 0)
}

// earliest returns a position that a client has moved back by 100 group messages.
func earliest(pos string) string {
	p, _ := wire.ParsePos(pos)
	p.Groups -= 100
	return string(p.Append(nil))
}

func changeMember(t *testing.T, n *testnode.Node, method, group, user string) {
	t.Helper()
	b := &back{t: t, url: "http://" + n.PrivateAddr()}
	defer b.client.CloseIdleConnections()
	if status, answer := b.ask("", method, "/v1/groups/"+group+"/members/"+user, ""); status != http.StatusOK {
		t.Fatal(status, answer)
	}
}

func TestReloadedPageLearnsThatItMayHaveLostAGroup(t *testing.T) {
	t.Parallel()
	n := startWithTokens(t, withInbox)
	waitUntilStored(t, n)
	load := func(last string, groups ...string) *reader {
		return read(t, n, "resume=1&gpos=@&last="+last+"&token="+signed(claims{"sub": "ann", "groups": append([]string{}, groups...)}), 0)
	}
	c := load("", "room")
	c.next(`"group":"room","gpos"`)
	pos := c.pos()
	c.leave(n)
	storeToGroup(t, n, "room", "withheld")
	changeMember(t, n, "DELETE", "room", "ann")
	load(pos).next(`"type":"gap"`)
}

func TestGroupIsReplayedOnlyFromTheAdmission(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	start := func(name string, inbox int) *testnode.Node {
		return startWithTokens(t, func(c *testnode.Config) {
			c.NodeName, c.Keeper.Addresses, c.Fleet.Listen, c.Fleet.Inbox = name, keepers.Addresses(), "127.0.0.1:0", inbox
			c.Knobs["groups.history"] = "archive"
		})
	}
	a, b := start("a", 1), start("b", 0)
	positions := map[string]string{}
	for user, groups := range map[string][]string{"member": {"lobby", "room"}, "invited": {"lobby"}, "added": {"lobby"}, "again": {"lobby", "room"}, "reader": {"lobby"}} {
		c := resumeAs(t, a, user, "", groups...)
		storeToGroup(t, a, "lobby", "welcome "+user)
		c.nextMessage("welcome " + user)
		positions[user] = c.pos()
		c.leave(a)
	}
	changeMember(t, b, "DELETE", "room", "again")
	storeToGroup(t, a, "room", "secret")
	storeToGroup(t, a, "archive", "archived")
	changeMember(t, b, "PUT", "room", "added")
	changeMember(t, a, "PUT", "room", "again")
	storeToGroup(t, a, "room", "after the call")

	f := func(user, last string, groups []string, want ...string) {
		t.Helper()
		c := resumeAs(t, b, user, last, groups...)
		end := fmt.Sprint("end ", user, last)
		storeToGroup(t, a, groups[0], end)
		var got []string
		for !strings.Contains(c.body.Text(), end) {
			c.nextMessage("")
			for _, text := range []string{"secret", "archived", "after the call"} {
				if strings.Contains(c.body.Text(), text) {
					got = append(got, text)
				}
			}
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s gets %q, want %q", user, got, want)
		}
		c.leave(b)
	}
	room := []string{"room"}
	f("member", positions["member"], room, "secret", "after the call")
	f("invited", positions["invited"], room)
	f("invited", earliest(positions["invited"]), room)
	f("added", earliest(positions["added"]), room, "after the call")
	f("again", positions["again"], room, "after the call")
	f("reader", positions["reader"], []string{"archive"}, "archived")
}

func TestAdmissionOutlastsARestartAndARestore(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	start := func() *testnode.Node {
		return startWithTokens(t, func(c *testnode.Config) { c.StateDir, c.Fleet.Inbox = dir, 1 })
	}
	n := start()
	storeToGroup(t, n, "room", "secret")
	awaitStoreRead(t, n)
	c := resumeAs(t, n, "ann", "", "room")
	storeToGroup(t, n, "room", "m1")
	c.nextMessage("m1")
	pos := c.pos()
	c.leave(n)
	n.Stop()

	n = start()
	storeToGroup(t, n, "room", "m2")
	file := backUp(t, n)
	c = resumeAs(t, n, "ann", earliest(pos), "room")
	c.nextMessage("m1")
	c.nextMessage("m2")
	c.leave(n)

	other := startWithTokens(t, withInbox)
	restore(t, other, file)
	c = resumeAs(t, other, "ann", earliest(pos), "room")
	c.nextMessage("m1")
	c.nextMessage("m2")
}

// The new store has other ticket keys until the restore ends.
func TestClientThatReturnsDuringARestoreKeepsItsJoin(t *testing.T) {
	t.Parallel()
	lost := startWithTokens(t, withInbox)
	c := resumeAs(t, lost, "ann", "", "room")
	storeToGroup(t, lost, "room", "m1")
	c.nextMessage("m1")
	pos := c.pos()
	c.leave(lost)
	storeToGroup(t, lost, "room", "m2")
	file := backUp(t, lost)

	n := startWithTokens(t, withInbox)
	storeToGroup(t, n, "room", "m3")
	c = nil
	_, err := n.API.RestoreStore(t.Context(), "", bytes.NewReader(file), func(s pushdapi.RestoreStep) {
		if s.Step == pushdapi.StepKeep && c == nil {
			c = resumeAs(t, n, "ann", pos, "room")
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	c.nextMessage("m2")
	c.nextMessage("m3")
}

func TestEveryFollowDeliversAndLeavesRoomToSubscribe(t *testing.T) {
	t.Parallel()
	n := startWithTokens(t, func(c *testnode.Config) {
		withInbox(c)
		c.Knobs["conn.groups_max"] = "64"
	})
	const topics = 256
	for i := range topics {
		if status, got := follows(t, n, "PUT", fmt.Sprint("ann/groups/topic:", i)); status != http.StatusOK {
			t.Fatal(status, got)
		}
		storeToGroup(t, n, fmt.Sprint("topic:", i), fmt.Sprint("offline ", i))
	}
	ann := visit(t, n, claims{"sub": "ann", "binds": []string{"room:*"}})
	for i := range topics {
		ann.await(fmt.Sprintf(`"offline %d"`, i))
	}
	for i := range 64 {
		ann.ask(`"ok"`, `"type":"bind","group":"room:%d"`, i)
	}
	ann.ask("conn.groups_max", `"type":"bind","group":"room:64"`)
	storeToGroup(t, n, "topic:255", "online")
	ann.await("online")
}

func TestFollowerIsTurnedAwayByANodeThatCannotJoinAllFollows(t *testing.T) {
	t.Parallel()
	n := startWithTokens(t, func(c *testnode.Config) { c.Fleet.Inbox, c.Knobs["groups.max"] = 1, "1" })
	follows(t, n, "PUT", "ann/groups/a")
	open := resumeAs(t, n, "ann", "")
	follows(t, n, "PUT", "ann/groups/b")
	open.nextMessage(`"type":"close","code":4104`)
	storeToGroup(t, n, "b", "waits")
	resumeAs(t, n, "ann", "").nextMessage(`"type":"close","code":4104`)
	turn(t, n, "groups.max", "2")
	resumeAs(t, n, "ann", "").nextMessage("waits")
}

func TestPatternsAreRefusedWhereOneNameIsMeant(t *testing.T) {
	t.Parallel()
	n := startWithTokens(t, withInbox)
	b := &back{t: t, url: "http://" + n.PrivateAddr()}
	defer b.client.CloseIdleConnections()
	f := func(method, path, body string) {
		t.Helper()
		if status, answer := b.ask("", method, path, body); status != http.StatusBadRequest || !strings.Contains(answer, "looks like a pattern") {
			t.Errorf("%s %s %s: %d %s", method, path, body, status, answer)
		}
	}
	f("DELETE", "/v1/groups/acme:*/members/ann", "")
	f("DELETE", "/v1/groups/*:doc:7/members/ann", "")
	f("DELETE", "/v1/groups/news/members/acme:%2A", "")
	f("PUT", "/v1/users/ann/groups/acme:*", "")
	f("DELETE", "/v1/users/acme:*/sessions?bar=1h", "")
	f("GET", "/v1/groups/*/messages", "")
	f("POST", "/v1/send", `{"group":"acme:*","data":1}`)
	f("POST", "/v1/send", `{"users":["ann","acme:*"],"data":1}`)
	if _, err := n.API.Erase(t.Context(), "acme:*"); err == nil || !strings.Contains(err.Error(), "looks like a pattern") {
		t.Errorf("erasing a pattern: %v", err)
	}
	ann := visit(t, n, claims{"sub": "ann", "binds": []string{"acme:*"}})
	ann.ask("looks like a pattern", `"type":"bind","group":"acme:*"`)
	ann.ask(`"ok"`, `"type":"bind","group":"acme:a*b"`)
}
