//go:build integration

package node_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func filesWith(t *testing.T, dir, text string) (found []string) {
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			if contents, _ := os.ReadFile(path); bytes.Contains(contents, []byte(text)) {
				found = append(found, path)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// traces returns all that a node's API says about users.
func traces(t *testing.T, n *testnode.Node, user string) string {
	ctx := t.Context()
	var all []any
	add := func(v any, err error) {
		if all = append(all, v); err != nil {
			t.Fatal(err)
		}
	}
	add(n.API.Closed(ctx, "", 0))
	add(n.API.Traffic(ctx, pushdapi.TrafficUsers))
	add(n.API.Traffic(ctx, pushdapi.TrafficUserCloses))
	add(n.API.Messages(ctx, user))
	text, _ := json.Marshal(all)
	return string(text)
}

func TestErase(t *testing.T) {
	t.Parallel()
	const user = "PLANTED"
	dir := t.TempDir()
	start := func() *testnode.Node {
		return testnode.Start(t, func(c *testnode.Config) { withInbox(c); c.StateDir, c.Knobs["close.wait"] = dir, "100ms" })
	}
	n := start()
	store(t, n, "bob", "before")
	if _, err := n.API.Follow(t.Context(), user, "news"); err != nil {
		t.Fatal(err)
	}
	store(t, n, user, "PLANTED 1", "PLANTED 2")
	c := read(t, n, "resume=1&user="+user, 0)
	c.next("PLANTED 1")
	pos := c.pos()
	c.leave(n)
	c = read(t, n, "resume=1&user="+user+"&last="+pos, 0) // which acknowledges
	c.next("PLANTED 2")
	send(t, n, user, `"PLANTED in the replay buffer"`)
	c.next("replay buffer")
	order := pushdapi.JobOrder{Send: pushdapi.Send{ID: "job", Users: append(strings.Split("a b c d e f g h i j k l m n o p q r s t u v w x y z", " "), user, "bob"), Class: "stored", Data: []byte(`"of the job"`)}, Rate: 1}
	_, err := n.API.StartJob(t.Context(), order)
	if _, paused := n.API.ChangeJob(t.Context(), "job", pushdapi.JobChange{State: pushdapi.JobPaused}); err != nil || paused != nil {
		t.Fatal(err, paused)
	}
	n.Eventually("all four streams have the name", func(*pushdapi.Stats) bool {
		all := strings.Join(filesWith(t, dir, user), " ")
		return strings.Contains(all, "PUSH/") && strings.Contains(all, "FLOORS") && strings.Contains(all, "FOLLOWS") && strings.Contains(all, "JOBS")
	})
	if !strings.Contains(traces(t, n, user), user) {
		t.Fatal("the API has no trace of the user to begin with")
	}

	if _, err := n.API.Erase(t.Context(), ""); err == nil {
		t.Error("an empty name is accepted")
	}
	if got, err := n.API.Erase(t.Context(), user); err != nil || !got.Complete || got.Messages != 2 || got.Follows != 1 {
		t.Fatalf("%+v, %v", got, err)
	}
	if got, err := backEnd(n).UserMessages(t.Context(), user, 1); err != nil || len(got.Messages) > 0 {
		t.Errorf("the user still has %+v, %v", got, err)
	}
	wipe(t, n)
	if files := filesWith(t, dir, user); len(files) > 0 {
		t.Errorf("the string is in %q", files)
	}
	if text := traces(t, n, user); strings.Contains(text, user) {
		t.Errorf("the API still says %s", text)
	}
	if _, groups := follows(t, n, "GET", user+"/groups"); groups != "" {
		t.Errorf("the user follows %q", groups)
	}
	if _, err := n.API.ChangeJob(t.Context(), "job", pushdapi.JobChange{State: pushdapi.JobRunning, Rate: 1000}); err != nil {
		t.Fatal(err)
	}
	n.Eventually("the job is done", func(*pushdapi.Stats) bool {
		j, err := n.API.Job(t.Context(), "job")
		return err == nil && j.State == pushdapi.JobDone
	})
	store(t, n, user, "a new life")
	read(t, n, "resume=1&user="+user+"&last="+pos, 0).nextMessage("a new life")

	n.Stop()
	n = start()
	c = read(t, n, "user=bob", 0)
	c.next("before")
	c.next("of the job")
	read(t, n, "user="+user, 0).nextMessage("a new life")
}

func TestEraseCoversTheReadCopy(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, withInbox)
	store(t, n, "PLANTED", "PLANTED 1")
	store(t, n, "bob", "before")
	for i := range 600 {
		store(t, n, fmt.Sprint("u", i), strings.Repeat("x", 60_000))
	}
	copied := func(text string) bool {
		return slices.ContainsFunc(filesWith(t, n.StateDir(), text), func(path string) bool { return strings.HasSuffix(path, ".segment") })
	}
	waitFor(t, "the copy has a segment", func() bool {
		segments, _ := filepath.Glob(filepath.Join(n.StateDir(), "inbox/*/read-copy/*.segment"))
		return len(segments) > 0 && copied("PLANTED 1")
	})
	if got, err := n.API.Erase(t.Context(), "PLANTED"); err != nil || !got.Complete {
		t.Fatalf("%+v, %v", got, err)
	}
	wipe(t, n)
	if files := filesWith(t, n.StateDir(), "PLANTED"); len(files) > 0 || !copied(`"before"`) {
		t.Errorf("the string is in %q, or the copy has lost another user's message", files)
	}
	read(t, n, "user=bob", 0).next("before")
}
