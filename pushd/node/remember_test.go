//go:build integration

package node_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func storeToGroup(t *testing.T, n *testnode.Node, group string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		m := pushdapi.Send{Group: group, Class: "stored", Data: fmt.Appendf(nil, "%q", text)}
		if got, err := n.API.Send(t.Context(), m); err != nil || got.Stored != 1 {
			t.Fatalf("store %q: %+v, %v", text, got, err)
		}
	}
}

// Who comes back gets what was stored for its groups meanwhile: in order, each once.
func TestWhoComesBackGetsWhatItsGroupsWereSent(t *testing.T) {
	n := testnode.Start(t, withInbox)
	const me = "user=u&group=a&group=b&resume=1&last="
	store(t, n, "u", "mine") // it has come before there is anything of its groups
	other := read(t, n, "user=v&group=a", 0)
	storeToGroup(t, n, "a", "before")
	other.next("before") // so the node has read it, and it is not new any more
	other.leave(n)
	c := read(t, n, me, 0)
	c.next("mine")
	storeToGroup(t, n, "a", "live")
	c.next("live")
	pos := c.pos()
	c.leave(n)

	var want []string
	for i := range 80 { // more than one answer holds
		group := string("ab"[i%2])
		want = append(want, fmt.Sprintf(`"group":"%s","time":\d{13},"store_seq":\d+,"data":"m%d"`, group, i))
		storeToGroup(t, n, group, fmt.Sprint("m", i))
	}
	store(t, n, "u", "mine too")
	c = read(t, n, me+pos, 0)
	for gotOwn := false; len(want) > 0 || !gotOwn; { // the user and the groups have separate orders
		if !c.body.Scan() {
			t.Fatal(c.body.Err())
		}
		if !gotOwn && strings.Contains(c.body.Text(), "mine too") {
			gotOwn, pos = true, c.pos()
			continue
		}
		if len(want) == 0 {
			t.Fatalf("%s; want the user's message", c.body.Text())
		}
		if !regexp.MustCompile(want[0]).MatchString(c.body.Text()) {
			t.Fatalf("%s; want %s", c.body.Text(), want[0])
		}
		want, pos = want[1:], c.pos()
	}
	storeToGroup(t, n, "b", "live again")
	c.next("live again")
	c.leave(n)

	storeToGroup(t, n, "a", "last")
	c = read(t, n, me+pos, 0)
	c.next("live again") // the position was of the frame before
	c.next("last")
	c.leave(n)
	other = read(t, n, "user=v&group=a", 0)
	for range 101 {
		storeToGroup(t, n, "a", "x")
		other.next(`"x"`) // a message that the node has not read yet would arrive live, and displace nothing
	}
	read(t, n, me+c.pos(), 0).next(`"type":"gap"`)
}

// The position of a hello is enough: nothing need have come.
func TestAHelloIsAPositionInGroups(t *testing.T) {
	n := testnode.Start(t, withInbox)
	store(t, n, "u", "mine")
	c := read(t, n, "user=u&group=a&resume=1", 0)
	pos := c.pos()
	c.leave(n)
	storeToGroup(t, n, "a", "missed")
	c = read(t, n, "user=u&group=a&resume=1&last="+pos, 0)
	got := map[bool]int{}
	for range 2 {
		c.next(`"data"`)
		got[strings.Contains(c.body.Text(), `"missed"`)]++
	}
	if got[true] != 1 {
		t.Errorf("got %v, want what was missed and what it never had", got)
	}
}

// Whoever publishes is told where a message lies in the inbox, also if it was there: an
// acknowledgement names such a place.
func TestAnswersTellThePlaceOfAMessage(t *testing.T) {
	n := testnode.Start(t, withInbox)
	m := pushdapi.Send{User: "u", Class: "stored", ID: "order-9", Data: []byte(`1`)}
	first, err := n.API.Send(t.Context(), m)
	if err != nil {
		t.Fatal(err)
	}
	again, err := n.API.Send(t.Context(), m)
	if err != nil {
		t.Fatal(err)
	}
	h, err := n.API.Messages(t.Context(), "u")
	if err != nil || len(h.Messages) != 1 || first.Seq == 0 || again.Seq != first.Seq || !strings.Contains(string(h.Messages[0]), fmt.Sprintf(`"seq":%d,`, first.Seq)) {
		t.Errorf("first %+v, again %+v, stored %s, %v", first, again, h.Messages, err)
	}
	two := pushdapi.Send{Users: []string{"u", "v"}, Class: "stored", Data: []byte(`2`)}
	if both, err := n.API.Send(t.Context(), two); err != nil || both.Stored != 2 || both.Seq != 0 {
		t.Errorf("to two: %+v, %v", both, err)
	}
}

// Who has most waiting comes first; what was acknowledged does not count.
func TestSurveyOfInboxes(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, func(c *testnode.Config) {
		withInbox(c)
		c.Knobs["inbox.tries_max"] = "1"
	})
	store(t, n, "much", "1", "2", "3")
	store(t, n, "gone", "1", "2")
	store(t, n, "some", "1", "2")
	waitFor(t, "the unacknowledged messages are parked", func() bool {
		read(t, n, "user=gone", 0).leave(n) // a client that leaves before the store has answered is no attempt
		all, err := n.API.Inbox(t.Context(), 0)
		if err != nil {
			t.Fatal(err)
		}
		return all.Parked > 0
	})
	c := read(t, n, "user=some&resume=1", 0)
	c.next("1")
	pos := c.pos()
	c.leave(n)
	read(t, n, "user=some&resume=1&last="+pos, 0).next("2")
	waitFor(t, "what was acknowledged is written down", func() bool {
		all, err := n.API.Inbox(t.Context(), 2)
		if err != nil {
			t.Fatal(err)
		}
		return all.Users == 3 && all.Waiting == 4 && all.Parked == 2 && len(all.Top) == 2 && all.Top[0].User == "much" && all.Top[0].Waiting == 3 && all.Top[0].Bytes > 0
	})
}
