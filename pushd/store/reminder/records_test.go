//go:build integration

package reminder_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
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
	// Release 0.3.0 must be able to take over.
	value, _, err := x.Client.Get(t.Context(), fmt.Sprint("reminder.", all[0].Seq))
	if want := fmt.Sprintf(`{"seq":%d,"due":7}`, all[0].Seq); err != nil || string(value) != want {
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
