//go:build integration

package node_test

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/client/backend"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func deleteMessages(t *testing.T, n *testnode.Node, d backend.Deletion) {
	t.Helper()
	if got, err := backEnd(n).Delete(t.Context(), d); err != nil || len(got.UnansweredNodes) > 0 {
		t.Fatalf("delete %+v: %+v, %v", d, got, err)
	}
}

func wipe(t testing.TB, n *testnode.Node) {
	t.Helper()
	if got, err := n.API.Wipe(t.Context()); err != nil || !got.Complete {
		t.Fatalf("wipe: %+v, %v", got, err)
	}
}

// publishText returns the position of a stored message.
func publishText(t *testing.T, n *testnode.Node, m pushdapi.Send, text string) uint64 {
	t.Helper()
	m.Data = fmt.Appendf(nil, "%q", text)
	got, err := n.API.Send(t.Context(), m)
	if err != nil || (m.Class == "stored" || m.Replace) && got.Stored != 1 {
		t.Fatalf("publish %q: %+v, %v", text, got, err)
	}
	return got.Seq
}

// historyOf returns the texts of a group's stored messages, after "gap" if some are missing.
func historyOf(t *testing.T, n *testnode.Node, group string) (texts []string) {
	t.Helper()
	for after, more := uint64(0), true; more; {
		page, err := backEnd(n).GroupMessages(t.Context(), group, after)
		if err != nil {
			t.Fatal(err)
		}
		if more = page.More; page.Missed {
			texts = append(texts, "gap")
		}
		for _, m := range page.Messages {
			texts, after = append(texts, strings.Trim(string(m.Data), `"`)), m.Seq
		}
	}
	return texts
}

func TestDeletedMessagesStayGoneAndCauseNoGap(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	start := func() *testnode.Node {
		return testnode.Start(t, func(c *testnode.Config) { withInbox(c); c.StateDir = dir })
	}
	n := start()
	store(t, n, "acme:ann", "SECRET of the first user")
	const login = "user=acme:ann&group=room&group=old&group=acme:news&resume=1"
	c := read(t, n, login, 0)
	c.next("SECRET")
	stored := func(group, id, from, text string) uint64 {
		return publishText(t, n, pushdapi.Send{Class: "stored", Group: group, ID: id, From: from}, text)
	}
	stored("old", "", "", "SECRET that was received")
	c.next("SECRET")
	pos := c.pos()
	c.leave(n)
	store(t, n, "acme:ann", "SECRET of a tenant's user")
	stored("old", "", "", "SECRET of a room")
	stored("acme:news", "", "", "SECRET of a tenant")
	for i := range 70 { // more than one response of the store
		stored("room", fmt.Sprint(i), "bob", "SECRET of an author")
	}
	stored("room", "a", "cy", "first")
	stored("room", "b", "", "SECRET with an ID")
	seq := stored("room", "", "", "SECRET without an ID")
	stored("room", "", "", "second")
	earlier := backUp(t, n)

	for _, d := range []backend.Deletion{{Group: "room", ID: "b"}, {Group: "room", Seq: seq}, {Group: "old", All: true}, {Prefix: "acme:", All: true}} {
		deleteMessages(t, n, d)
	}
	if _, err := backEnd(n).Erase(t.Context(), "bob", "nobody"); err != nil {
		t.Fatal(err)
	}
	const deletedFrames = 75 // for the 70 messages of the author, two others, and three names
	stored("old", "", "", "later")
	check := func(resumes bool) {
		t.Helper()
		if got := slices.Concat(historyOf(t, n, "room"), historyOf(t, n, "old"), historyOf(t, n, "acme:news")); !slices.Equal(got, []string{"first", "second", "later"}) {
			t.Errorf("the history is %q", got)
		}
		if got, err := backEnd(n).UserMessages(t.Context(), "acme:ann", 1); err != nil || len(got.Messages) > 0 || got.Count > 0 {
			t.Errorf("the inbox is %+v, %v", got, err)
		}
		if bytes.Contains(backUp(t, n), []byte("SECRET")) {
			t.Error("a new backup has a deleted message")
		}
		if resumes {
			c := read(t, n, login+"&last="+pos, 0)
			for _, text := range []string{"first", "second", "later"} {
				for c.next(`"seq":`); strings.Contains(c.body.Text(), `"type":"deleted"`); {
					c.next(`"seq":`)
				}
				if !strings.Contains(c.body.Text(), text) {
					t.Errorf("the client gets %s instead of %s", c.body.Text(), text)
				}
			}
			c.leave(n)
		}
	}
	check(true)
	if w, err := backEnd(n).Wiped(t.Context()); err != nil || w.Complete || len(filesWith(t, dir, "SECRET")) == 0 {
		t.Errorf("before the wipe: %+v, %v", w, err)
	}
	wipe(t, n)
	if w, err := backEnd(n).Wiped(t.Context()); err != nil || !w.Complete || w.Upto.IsZero() || len(filesWith(t, dir, "SECRET")) > 0 {
		t.Errorf("after the wipe: %+v, %v, and the text is in %q", w, err, filesWith(t, dir, "SECRET"))
	}
	waitFor(t, "the node has seen the log's new front", func() bool { return n.Stats().Inbox.State.Messages < 10+deletedFrames })
	check(true)
	restore(t, n, earlier)
	n.Stop()
	n = start()
	waitUntilStored(t, n)
	check(false)
}

func TestDeletionNeitherMakesNorHidesAGapInAFullRoom(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, func(c *testnode.Config) { withInbox(c); c.Knobs["inbox.messages_max"] = "3" })
	waitUntilStored(t, n)
	for _, text := range strings.Fields("a b c d e") {
		publishText(t, n, pushdapi.Send{Class: "stored", Group: "full", ID: text}, text)
		publishText(t, n, pushdapi.Send{Class: "stored", Group: "cleared", ID: text}, text)
	}
	deleteMessages(t, n, backend.Deletion{Group: "full", ID: "c"})
	deleteMessages(t, n, backend.Deletion{Group: "full", ID: "d"})
	deleteMessages(t, n, backend.Deletion{Group: "cleared", All: true})
	storeToGroup(t, n, "cleared", "f")
	for range 2 {
		if got := slices.Concat(historyOf(t, n, "full"), historyOf(t, n, "cleared")); !slices.Equal(got, []string{"gap", "e", "f"}) {
			t.Errorf("the history is %q", got)
		}
		wipe(t, n)
	}
}

func TestDeletedMessagesLeaveReplayAndLastValues(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, func(*testnode.Config) {})
	user, member := read(t, n, "user=ann&resume=1", 0), read(t, n, "user=bob&subscribe=room", 0)
	member.next(`"type":"position"`)
	pos, gpos := user.pos(), member.gpos()
	user.conn.Close()
	member.leave(n)
	publishText(t, n, pushdapi.Send{User: "ann"}, "SECRET")
	publishText(t, n, pushdapi.Send{Group: "room", ID: "m", Retain: true}, "SECRET")
	toRoom(t, n, "kept")
	deleteMessages(t, n, backend.Deletion{User: "ann", All: true})
	deleteMessages(t, n, backend.Deletion{Group: "room", ID: "m"})
	publishText(t, n, pushdapi.Send{User: "ann"}, "later")

	read(t, n, "user=ann&resume=1&last="+pos, 0).next("later")
	read(t, n, "user=bob&subscribe=room@"+gpos, 0).next("kept")
	newcomer := read(t, n, "user=cy&subscribe=room", 0)
	newcomer.next(`"type":"position"`)
	toRoom(t, n, "live")
	newcomer.next("live")
}

func TestDeletedMessagesAreNotReportedAsUnacknowledged(t *testing.T) {
	t.Parallel()
	webhook, events := unackedBackEnd(t, http.StatusOK)
	n := testnode.Start(t, func(c *testnode.Config) { withInbox(c); webhook(c) })
	sendWithAckTimeout(t, n, "wiped", 6*time.Second)
	deleteMessages(t, n, backend.Deletion{User: "wiped", ID: "to wiped"})
	wipe(t, n)
	sendWithAckTimeout(t, n, "hidden", 6*time.Second)
	deleteMessages(t, n, backend.Deletion{User: "hidden", All: true})
	nextUnacked(t, events, "bob", sendWithAckTimeout(t, n, "bob", 7*time.Second))
}
