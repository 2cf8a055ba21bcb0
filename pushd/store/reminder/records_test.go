//go:build integration

package reminder_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/reminder"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

func TestRecords(t *testing.T) {
	t.Run("one replica", func(t *testing.T) { testRecords(t, inboxtest.NewServer(t), 1) })
	t.Run("three replicas", func(t *testing.T) {
		s, _, _ := inboxtest.NewReplicas(t, 8<<30, 8<<30, 8<<30)
		testRecords(t, s, 3)
	})
}

func testRecords(t *testing.T, s *inboxtest.Server, replicas int) {
	x := inboxtest.OpenWith(t, s, func(c *inboxtest.Config) { c.Streams.Replicas = replicas }, "inbox.timeout", "30s")
	const users = 200
	var tickets []uint32
	for i := range users {
		tickets = append(tickets, x.Begin(store.Write{To: fmt.Append(nil, i), Data: fmt.Appendf(nil, `"user":"%d"}`, i), RemindAt: 7}))
	}
	for _, ticket := range tickets {
		if err := x.Result(ticket).Err; err != nil {
			t.Fatal(err)
		}
	}
	if _, err := x.Client.Put(t.Context(), "job", []byte("1"), 0); err != nil {
		t.Fatal(err)
	}
	expect := func(want int) (all []store.Reminder) {
		t.Helper()
		x.Await(fmt.Sprint(want, " reminders"), func() bool { // a replica may lag
			all = nil
			err := x.Reminders.Read(t.Context(), 0, func(r store.Reminder) bool {
				all = append(all, r)
				return true
			})
			return err == nil && len(all) == want
		})
		return all
	}
	all := expect(users)
	// The last release must be able to take over.
	value, _, err := x.Client.Get(t.Context(), fmt.Sprint("reminder.", all[0].Seq))
	if want := fmt.Sprintf(`{"seq":%d,"due":7,"about":{"user":"0"}}`, all[0].Seq); err != nil || string(value) != want {
		t.Errorf("the record is %s, %v; want %s", value, err, want)
	}

	x.Ack("1", all[1].Seq)
	due := append(slices.Clone(all), store.Reminder{}, store.Reminder{Seq: all[0].Seq + 1000})
	var messages []*store.Message
	x.Await("the acknowledgement", func() bool {
		messages, err = x.Reminders.Unacknowledged(t.Context(), due)
		return err == nil && len(messages) == len(due) && messages[1] == nil
	})
	for i, m := range messages {
		if (m == nil) != (i == 1 || i >= users) || m != nil && string(m.To) != fmt.Sprint(i) {
			t.Errorf("message %d is %+v", i, m)
		}
	}

	if err := x.Reminders.Delete(t.Context(), all[99].Revision, all[150:]); err != nil {
		t.Fatal(err)
	}
	if left := expect(50); !slices.Equal(left, all[100:150]) {
		t.Errorf("the remaining reminders are %v", left)
	}
	if err := x.Reminders.Delete(t.Context(), 1000, nil); err != nil {
		t.Fatal(err)
	}
	expect(0)
	if _, revision, err := x.Client.Get(t.Context(), "job"); revision == 0 {
		t.Errorf("another record was deleted: %v", err)
	}
}

func TestMessageThatRetentionDeletesIsUnacknowledged(t *testing.T) {
	x := inboxtest.Open(t, inboxtest.NewServer(t), "inbox.timeout", "30s")
	var due []store.Reminder
	for _, user := range []string{"away", "acknowledged", "erased"} {
		result := x.Result(x.Begin(store.Write{To: []byte(user), Data: fmt.Appendf(nil, `"user":%q,"id":"7","data":1}`, user), RemindAt: 7}))
		if result.Err != nil {
			t.Fatal(result.Err)
		}
		due = append(due, store.Reminder{Seq: result.Seq})
	}
	x.Ack("acknowledged", due[1].Seq)
	key := fmt.Sprint("reminder.", due[2].Seq)
	record, revision, _ := x.Client.Get(t.Context(), key)
	if user, _ := reminder.UserOf(key, record); user != "erased" {
		t.Fatalf("the record %s names %q", record, user)
	}
	if done, err := x.Client.Put(t.Context(), key, reminder.Anonymous(record), revision); !done {
		t.Fatal(err)
	}
	if err := x.Client.Purge(t.Context(), streams.Messages, streams.UserPrefix+"*", due[2].Seq); err != nil {
		t.Fatal(err)
	}
	var messages []*store.Message
	x.Await("the acknowledgement", func() bool {
		messages, _ = x.Reminders.Unacknowledged(t.Context(), due)
		return len(messages) == len(due) && messages[1] == nil
	})
	if m := messages[0]; m == nil || m.Seq != due[0].Seq || string(m.Data) != `"user":"away","id":"7"}` || messages[2] != nil {
		t.Errorf("got %+v and %+v", m, messages[2])
	}
}
