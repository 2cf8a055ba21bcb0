//go:build integration

package node_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/storebackup"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func backUp(t *testing.T, n *testnode.Node) []byte {
	t.Helper()
	body, err := n.API.BackupStore(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	defer body.Close()
	file, err := io.ReadAll(body)
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func restore(t *testing.T, n *testnode.Node, file []byte) *pushdapi.StoreRestored {
	t.Helper()
	r, err := n.API.RestoreStore(t.Context(), "", bytes.NewReader(file), func(pushdapi.RestoreStep) {})
	if err != nil {
		t.Fatal(err)
	}
	n.Eventually("the store is open again", func(*pushdapi.Stats) bool {
		got, err := n.API.Send(t.Context(), pushdapi.Send{User: "nobody", ID: "probe", Class: "stored", Data: []byte("1")})
		return err == nil && got.Stored+got.Dropped["duplicate"] == 1
	})
	return r
}

// acknowledged reports whether a backup has a user's acknowledgement of a message.
func acknowledged(t *testing.T, file []byte, user, text string) bool {
	var ack struct{ Seq uint64 }
	var message uint64
	_, _, err := storebackup.Read(bytes.NewReader(file), func(_ *storebackup.Header, r *storebackup.Record) error {
		if r.Kind == storebackup.Ack && r.Name == user {
			return json.Unmarshal(r.Data, &ack)
		}
		if bytes.Contains(r.Data, []byte(text)) {
			message = r.Seq
		}
		return nil
	})
	if err != nil || message == 0 {
		t.Fatalf("the backup lacks %q: %v", text, err)
	}
	return ack.Seq >= message
}

// afterGap requires a gap, and then exactly these messages in any order.
func (r *reader) afterGap(want ...string) {
	r.t.Helper()
	r.next(`"type":"gap"`)
	for len(want) > 0 {
		r.nextMessage("")
		i := slices.IndexFunc(want, func(text string) bool { return strings.Contains(r.body.Text(), text) })
		if i < 0 {
			r.t.Fatalf("line %s, want one of %q", r.body.Text(), want)
		}
		want = slices.Delete(want, i, i+1)
	}
}

func TestBackupAndRestore(t *testing.T) {
	t.Parallel()
	for name, external := range map[string]bool{"embedded": false, "external NATS": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testBackupAndRestore(t, func() *testnode.Node {
				return testnode.Start(t, func(c *testnode.Config) {
					if withInbox(c); external {
						c.Fleet.NATS = testnode.StartNATS(t).URL
					}
				})
			})
		})
	}
}

func testBackupAndRestore(t *testing.T, start func() *testnode.Node) {
	old := start()
	follow := func(n *testnode.Node, user, group string) {
		if _, err := n.API.Follow(t.Context(), user, group); err != nil {
			t.Fatal(err)
		}
	}
	startJob := func(n *testnode.Node, id string) {
		users := slices.Collect(strings.SplitSeq("a b c d e f g h i j k l m n o p q r s t u v w x y z", " "))
		_, err := n.API.StartJob(t.Context(), pushdapi.JobOrder{Send: pushdapi.Send{ID: id, Users: users, Data: []byte("1")}, Rate: 1})
		if _, paused := n.API.ChangeJob(t.Context(), id, pushdapi.JobChange{State: pushdapi.JobPaused}); err != nil || paused != nil {
			t.Fatal(err, paused)
		}
	}
	follow(old, "ann", "news")
	store(t, old, "ann", "seen by both")
	c := read(t, old, "user=ann&resume=1", 0)
	c.next("seen by both")
	phone := c.pos()
	store(t, old, "ann", "seen by the laptop")
	c.next("seen by the laptop")
	laptop := c.pos()
	c.leave(old)
	store(t, old, "ann", "waiting")
	storeToGroup(t, old, "news", "headline")
	c = read(t, old, "user=ann&resume=1&last="+laptop, 0) // which acknowledges
	c.nextMessage("")
	c.nextMessage("")
	startJob(old, "before")
	var file []byte
	old.Eventually("the backup has the acknowledgement", func(*pushdapi.Stats) bool {
		file = backUp(t, old)
		return acknowledged(t, file, "ann", "seen by the laptop")
	})
	store(t, old, "ann", "lost")
	c.nextMessage("lost")
	laptop = c.pos()
	old.Stop()

	n := start()
	store(t, n, "ann", "meanwhile")
	follow(n, "ann", "sport")
	startJob(n, "meanwhile")
	for what, bad := range map[string][]byte{"incomplete": file[:len(file)-1], "not a backup": []byte("{}\n"), "damaged": bytes.Replace(file, []byte("waiting"), []byte("wailing"), 1)} {
		_, err := n.API.RestoreStore(t.Context(), "", bytes.NewReader(bad), func(s pushdapi.RestoreStep) { t.Errorf("%s: the restore reached %+v", what, s) })
		if e, ok := errors.AsType[*pushdapi.Error](err); !ok || e.Code != "bad_backup" || !strings.Contains(e.Message, what) {
			t.Errorf("%s: %v", what, err)
		}
	}
	connected := read(t, n, "user=ann&resume=1", 0)
	_ = connected.conn.SetDeadline(time.Now().Add(5 * time.Minute))
	connected.next("meanwhile")
	if r := restore(t, n, file); r.Messages != 4 || r.Kept != 1 || r.Follows != 1 || r.JobRecords != 3 {
		t.Errorf("restored %+v", r)
	}
	connected.afterGap("waiting", "headline", "meanwhile")
	store(t, n, "ann", "new")
	connected.nextMessage("new")

	read(t, n, "user=ann&resume=1&last="+laptop, 0).afterGap("waiting", "headline", "meanwhile", "new")
	read(t, n, "user=ann&resume=1&last="+phone, 0).afterGap("seen by the laptop", "waiting", "headline", "meanwhile", "new")
	if _, groups := follows(t, n, "GET", "ann/groups"); groups != "news sport" {
		t.Errorf("ann follows %q", groups)
	}
	for _, id := range []string{"before", "meanwhile"} {
		if _, err := n.API.ChangeJob(t.Context(), id, pushdapi.JobChange{State: pushdapi.JobRunning, Rate: 1000}); err != nil {
			t.Fatal(err)
		}
		n.Eventually("the job "+id+" is done", func(*pushdapi.Stats) bool {
			j, err := n.API.Job(t.Context(), id)
			return err == nil && j.State == pushdapi.JobDone
		})
	}

	restore(t, n, file) // a second time, which must double nothing
	store(t, n, "ann", "last")
	read(t, n, "user=ann&resume=1&last="+laptop, 0).afterGap("waiting", "headline", "meanwhile", "new", "last")
}
