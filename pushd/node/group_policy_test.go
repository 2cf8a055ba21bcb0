//go:build integration

package node_test

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestPoliciesApplyToOpenConnections(t *testing.T) {
	t.Parallel()
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(roomSecret), 0o600); err != nil {
		t.Fatal(err)
	}
	c := startConfigured(t, func(c *testnode.Config) { c.Auth, c.JWT.HS256SecretFile, c.Fleet.Inbox = "jwt", secret, 1 })
	const room = "acme:chat:1"
	ann, bob := visit(t, c.Node, claims{"sub": "ann", "binds": []string{"*"}}), visit(t, c.Node, claims{"sub": "bob", "binds": []string{"*"}})
	ann.ask(`"ok"`, `"type":"bind","group":%q`, room)
	bob.ask("no_presence", `"type":"bind","group":%q,"members":true`, room)
	ann.ask("forbidden", `"type":"history","group":%q`, room)

	c.set("groups", "['*:chat:*']\nhistory = true\npresence = true\npublic = true")
	ann.await(`"type":"join","group":"acme:chat:1","user":"ann"`)
	bob.ask(`"ok"`, `"type":"bind","group":%q,"members":true`, room)
	bob.await(`"members":[{"user":"ann"},{"user":"bob"}]`)
	storeToGroup(t, c.Node, room, "hello")
	ann.ask("hello", `"type":"history","group":%q`, room)
	guest := read(t, c.Node, "guest=1&subscribe="+room, 0)

	c.set("groups", "['*:chat:*']\nhistory = true\npresence = true\npublic = true\n['acme:chat:*']")
	for !strings.Contains(guest.body.Text(), `"type":"close"`) {
		guest.next("")
	}
	ann.ask("forbidden", `"type":"history","group":%q`, room)
	bob.await(`"type":"leave","group":"acme:chat:1","user":"ann"`)
}

func TestLimitsOfGroupsAreGuardedAndRestored(t *testing.T) {
	t.Parallel()
	const policy = "['chat:*']\nmessages_max = 10\nage_max = '90d'"
	start := func() *configured {
		c := startConfigured(t, func(c *testnode.Config) { c.Fleet.Inbox, c.Knobs["inbox.messages_max"] = 1, "2" })
		c.set("groups", policy)
		return c
	}
	count := func(c *configured, group string) int {
		h, err := c.API.GroupMessagesAfter(t.Context(), group, 0)
		if err != nil {
			return -1
		}
		return len(h.Messages)
	}
	c := start()
	until(t, "the store has the limits", func() bool {
		storeToGroup(t, c.Node, "chat:probe", "x")
		return count(c, "chat:probe") > 2
	})
	for _, group := range []string{"chat:1", "other"} {
		storeToGroup(t, c.Node, group, "1", "2", "3", "4", "5", "6")
	}
	until(t, "the loss is counted in time", func() bool {
		err := c.try("groups", "['chat:*']\nmessages_max = 3")
		return err != nil && strings.Contains(err.Error(), "inbox.trim_max") || c.try("groups", policy) != nil
	})

	for send, allowed := range map[*pushdapi.Send]bool{{Group: "chat:2", Class: "stored"}: true, {Group: "other", Class: "stored"}: false, {Group: "chat:2"}: false, {User: "chat:2", Class: "stored"}: false} {
		send.Data, send.TTL = []byte("1"), pushdapi.Duration(60*24*time.Hour)
		if _, err := c.API.Send(t.Context(), *send); (err == nil) != allowed {
			t.Errorf("a ttl of 60 days for %+v gives %v", send, err)
		}
	}

	stream, err := c.API.BackupStore(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	backup, _ := io.ReadAll(stream)
	restored := start()
	until(t, "the restore", func() bool {
		_, err := restored.API.RestoreStore(t.Context(), "", bytes.NewReader(backup), func(pushdapi.RestoreStep) {})
		return err == nil
	})
	c.restart()
	for _, node := range []*configured{c, restored} {
		until(t, "each group has its messages", func() bool { return count(node, "chat:1") == 6 && count(node, "other") == 2 })
	}
}

func TestStoredLastValuesOutlastARestart(t *testing.T) {
	t.Parallel()
	c := startConfigured(t, func(*testnode.Config) {})
	retain := func(group string) {
		if _, err := c.API.Send(t.Context(), pushdapi.Send{Group: group, Retain: true, Event: "sum", Data: []byte("42")}); err != nil {
			t.Fatal(err)
		}
	}
	has := func(c *configured, group string, want bool) {
		t.Helper()
		last, err := c.API.LastValue(t.Context(), group)
		if err != nil || (last.Message != nil) != want || want && (string(last.Message.Data) != "42" || last.Message.Event != "sum") {
			t.Errorf("%s has %+v, %v", group, last, err)
		}
	}
	retain("board:early")
	c.set("groups", "['board:*']\nretain = 'stored'")
	retain("board:late")
	retain("other")
	c.restart()
	has(c, "board:early", true)
	has(c, "other", false)
	read(t, c.Node, "user=u&subscribe=board:late", 0).next(`"retained":true,"data":42`)

	export, err := c.API.ExportLastValues(t.Context())
	fresh := startConfigured(t, func(*testnode.Config) {})
	fresh.set("groups", "['board:*']\nretain = 'stored'")
	if err != nil || fresh.API.ImportLastValues(t.Context(), strings.NewReader(export)) != nil {
		t.Fatal("cannot copy the values", err)
	}
	fresh.restart()
	has(fresh, "board:late", true)
}

func TestGroupsOfAllNodesAreListed(t *testing.T) {
	t.Parallel()
	nodes := fleetOf(t, "a", "b")
	for i, n := range nodes {
		read(t, n, fmt.Sprintf("user=u&group=room:shared&group=room:%d&group=other", i), 0)
	}
	f := func(after string, n int, want pushdapi.Groups) {
		t.Helper()
		until(t, fmt.Sprint("the page ", want), func() bool {
			got, err := nodes[0].API.Groups(t.Context(), "room:", after, n)
			return err == nil && reflect.DeepEqual(*got, want)
		})
	}
	f("", 2, pushdapi.Groups{Groups: []pushdapi.GroupSize{{Group: "room:0", Connections: 1}, {Group: "room:1", Connections: 1}}, More: true})
	f("room:1", 2, pushdapi.Groups{Groups: []pushdapi.GroupSize{{Group: "room:shared", Connections: 2}}})
}

func TestLimitsAndAnswersInAShard(t *testing.T) {
	t.Parallel()
	f := startSharded(t)
	keeper := f.keepers.Client()
	item, err := keeper.PutDocument(t.Context(), keeperapi.DocumentRequest{Document: keeperapi.Document{Item: "groups", Content: []byte("['*:room']\nmessages_max = 3")}})
	if err == nil {
		change := keeperapi.Assign{Knob: keeperapi.ConfigPrefix + "groups", Scope: keeperapi.Fleet, Value: item.ID}
		_, err = keeper.Txn(t.Context(), keeperapi.TxnRequest{Txn: keeperapi.Txn{Changes: []keeperapi.Assign{change}}, Ask: keeperapi.Ask{WaitMS: keeperapi.WaitMaxMS}})
	}
	if err != nil {
		t.Fatal(err)
	}
	newest := func(group string) (texts string) {
		h, err := f.gateway.API.GroupMessagesAfter(t.Context(), group, 0)
		for i := 0; err == nil && i < len(h.Messages); i++ {
			_, data, _ := strings.Cut(string(h.Messages[i]), `"data":`)
			texts += strings.Trim(data, `"}`) + " "
		}
		return texts
	}
	for _, text := range []string{"a", "b", "c"} {
		storeSoon(t, f.gateway, pushdapi.Send{Group: "eu:room"}, text)
	}
	f.move("eu:")
	first := pushdapi.Send{Group: "eu:room", ID: "answer", Class: "stored", Append: true, Data: []byte(`"an "`)}
	sendChunk(t, f.main, first, "")
	first.Done, first.Chunk, first.Data = true, 2, []byte(`"answer"`)
	until(t, "the answer is stored", func() bool {
		_, err := f.gateway.API.Send(t.Context(), first)
		return err == nil
	})
	until(t, "the room has its three newest messages", func() bool {
		return newest("eu:room") == "b c an answer "
	})
}
