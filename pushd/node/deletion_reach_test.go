//go:build integration

package node_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/client/backend"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testmachine"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// inboxOf returns the texts of a user's stored messages.
func inboxOf(t *testing.T, n *testnode.Node, user string) (texts []string) {
	t.Helper()
	page, err := backEnd(n).UserMessages(t.Context(), user, 1)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range page.Messages {
		texts = append(texts, strings.Trim(string(m.Data), `"`))
	}
	return texts
}

// savedEvents returns the events that a stopped node has left for its webhook.
func savedEvents(t *testing.T, dir string) (events string) {
	t.Helper()
	var saved map[string][]struct{ Text []byte }
	file, err := os.ReadFile(filepath.Join(dir, "events.v1.json"))
	if errors.Is(err, os.ErrNotExist) { // a node without waiting events writes no file
		return ""
	}
	if err := cmp.Or(err, json.Unmarshal(file, &saved)); err != nil {
		t.Fatal(err)
	}
	for _, r := range saved[""] {
		events += string(r.Text)
	}
	return events
}

func TestErasureReachesWhatAUserHasSentToTheWebhook(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	webhook, _ := unackedBackEnd(t, http.StatusOK)
	n := testnode.Start(t, func(c *testnode.Config) {
		webhook(c)
		c.StateDir, c.Events.URL = dir, "http://"+testmachine.Address(t) // nothing listens there
	})
	for _, user := range []string{"ann", "bob"} {
		c := client.New("http://"+n.Client()+"/connect?user="+user, client.Options{})
		go c.Run(t.Context()) // ends with the test
		waitFor(t, "the node takes the message", func() bool { return c.Up(t.Context(), "words of "+user) == nil })
	}
	if _, err := backEnd(n).Erase(t.Context(), "ann"); err != nil {
		t.Fatal(err)
	}
	n.Stop()
	if saved := savedEvents(t, dir); strings.Contains(saved, "words of ann") || !strings.Contains(saved, "words of bob") {
		t.Errorf("the node has saved %s", saved)
	}
}

func TestDeletionReachesAnEventThatWaitsForTheWebhook(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	failing, refused := unackedBackEnd(t, http.StatusServiceUnavailable)
	n := testnode.Start(t, func(c *testnode.Config) { withInbox(c); failing(c); c.StateDir = dir })
	nextUnacked(t, refused, "ann", sendWithAckTimeout(t, n, "ann", time.Second))
	deleteMessages(t, n, backend.Deletion{User: "ann", ID: "to ann"})
	wipe(t, n)
	n.Stop()
	if saved := savedEvents(t, dir); strings.Contains(saved, `"hi"`) {
		t.Errorf("the node has saved %s", saved)
	}

	working, events := unackedBackEnd(t, http.StatusOK)
	n = testnode.Start(t, func(c *testnode.Config) { withInbox(c); working(c); c.StateDir = dir })
	nextUnacked(t, events, "bob", sendWithAckTimeout(t, n, "bob", 2*time.Second))
}

func TestDeletionReachesJobs(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := testnode.Start(t, func(c *testnode.Config) { withInbox(c); c.StateDir = dir })
	waitUntilStored(t, n)
	startPaused := func(id, prefix, text string) {
		t.Helper()
		order := pushdapi.JobOrder{Send: pushdapi.Send{ID: id, Class: "stored", Data: fmt.Appendf(nil, "%q", text)}, Rate: 1}
		for i := range 200 {
			order.Users = append(order.Users, fmt.Sprint(prefix, i))
		}
		if err := errors.Join(errorOf(n.API.StartJob(t.Context(), order)), errorOf(n.API.ChangeJob(t.Context(), id, pushdapi.JobChange{State: pushdapi.JobPaused}))); err != nil {
			t.Fatal(err)
		}
	}
	startPaused("for-all", "acme:", "SECRET of a job")
	startPaused("for-one", "shop:", "offer")
	deleteMessages(t, n, backend.Deletion{Prefix: "acme:", All: true})
	deleteMessages(t, n, backend.Deletion{User: "shop:199", ID: "for-one"})
	wipe(t, n)
	if j, err := n.API.Job(t.Context(), "for-all"); err != nil || j.State != pushdapi.JobCancelled || len(filesWith(t, dir, "SECRET")) > 0 {
		t.Errorf("the job is %+v, %v, and its message is in %q", j, err, filesWith(t, dir, "SECRET"))
	}

	if _, err := n.API.ChangeJob(t.Context(), "for-one", pushdapi.JobChange{State: pushdapi.JobRunning, Rate: 1000}); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the job is done", func() bool {
		j, err := n.API.Job(t.Context(), "for-one")
		return err == nil && j.State == pushdapi.JobDone
	})
	if other, deleted := inboxOf(t, n, "shop:198"), inboxOf(t, n, "shop:199"); len(other) != 1 || len(deleted) > 0 {
		t.Errorf("the job has stored %q, and %q for the user whose message is deleted", other, deleted)
	}
}

func TestErasureCoversDirectMessagesFromTheUsers(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := testnode.Start(t, func(c *testnode.Config) { withInbox(c); c.StateDir = dir })
	waitUntilStored(t, n)
	for _, from := range []string{"acme:ann", "bob"} {
		publishText(t, n, pushdapi.Send{Class: "stored", User: "cy", From: from}, "SECRET to a user")
		publishText(t, n, pushdapi.Send{Class: "stored", Group: "room", From: from}, "SECRET to a room")
		publishText(t, n, pushdapi.Send{Class: "stored", User: from, From: "cy"}, "SECRET from a user")
	}
	publishText(t, n, pushdapi.Send{Class: "stored", User: "cy", From: "acme"}, "kept")
	if _, err := backEnd(n).Follow(t.Context(), "acme:ann", "room"); err != nil {
		t.Fatal(err)
	}
	if got, err := backEnd(n).ErasePrefix(t.Context(), "acme:"); err != nil || len(got.UnansweredNodes) > 0 || got.Follows != 1 {
		t.Fatalf("the erasure of a prefix: %+v, %v", got, err)
	}
	if _, err := backEnd(n).Erase(t.Context(), "bob"); err != nil {
		t.Fatal(err)
	}
	publishText(t, n, pushdapi.Send{Class: "stored", User: "acme:ann", From: "bob"}, "later")
	for range 2 {
		if got := slices.Concat(inboxOf(t, n, "cy"), inboxOf(t, n, "acme:ann"), inboxOf(t, n, "bob"), historyOf(t, n, "room")); !slices.Equal(got, []string{"kept", "later"}) {
			t.Errorf("the store has %q", got)
		}
		wipe(t, n)
	}
	if files := filesWith(t, dir, "SECRET"); len(files) > 0 {
		t.Errorf("erased messages are in %q", files)
	}
}

func TestDeletedMessagesDisplaceNoOthers(t *testing.T) {
	t.Parallel()
	f := func(t *testing.T, withStore func(*testnode.Config)) {
		n := testnode.Start(t, func(c *testnode.Config) { withStore(c); c.Knobs["inbox.messages_max"] = "3" })
		waitUntilStored(t, n)
		publish := func(text string) {
			publishText(t, n, pushdapi.Send{Class: "stored", Group: "room", ID: text}, text)
			publishText(t, n, pushdapi.Send{Class: "stored", User: "ann", ID: text}, text)
		}
		publish("first")
		for _, text := range strings.Fields("a b c d e") {
			publish(text)
			deleteMessages(t, n, backend.Deletion{Group: "room", ID: text})
			deleteMessages(t, n, backend.Deletion{User: "ann", ID: text})
		}
		publish("last")
		for range 2 {
			if got := slices.Concat(historyOf(t, n, "room"), inboxOf(t, n, "ann")); !slices.Equal(got, []string{"first", "last", "first", "last"}) {
				t.Errorf("the store has %q", got)
			}
			wipe(t, n)
		}
	}
	t.Run("embedded", func(t *testing.T) { f(t, withInbox) })
	t.Run("external", func(t *testing.T) {
		f(t, func(c *testnode.Config) { withInbox(c); c.Fleet.NATS = testnode.StartNATS(t).URL })
	})
}
