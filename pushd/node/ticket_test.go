//go:build integration

package node_test

import (
	"bytes"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/storebackup"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func numberedRooms(n int) (groups []string) {
	for i := range n {
		groups = append(groups, fmt.Sprint("room", i))
	}
	return groups
}

// storedAndGaps reads up to a new message to a group, and returns the data of the earlier messages, and "gap" for each gap.
func storedAndGaps(t *testing.T, n *testnode.Node, c *reader, group string) (got []string) {
	t.Helper()
	storeToGroup(t, n, group, "end")
	data := regexp.MustCompile(`"data":"([^"]*)"|"type":"(gap)"`)
	for c.body.Scan() && !strings.Contains(c.body.Text(), `"data":"end"`) {
		if m := data.FindStringSubmatch(c.body.Text()); m != nil {
			got = append(got, m[1]+m[2])
		}
	}
	return slices.Compact(got)
}

// awaitStoreRead waits until the node has read all stored messages, because a join counts from those that it has read.
func awaitStoreRead(t *testing.T, n *testnode.Node) {
	t.Helper()
	witness := resumeAs(t, n, "witness", "", "other")
	storeToGroup(t, n, "other", "read")
	witness.skipTo(`"data":"read"`)
	witness.leave(n)
}

func TestTicketsDecideOnTheStoredMessagesOfAnAbsence(t *testing.T) {
	t.Parallel()
	type story struct {
		before, after []string
		query         string
		meanwhile     func(n *testnode.Node)
		edit          func(pos string) string
		want          []string
	}
	f := func(name string, s story) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := startWithTokens(t, withInbox)
			connect := func(last string, groups []string) *reader {
				return read(t, n, "resume=1"+s.query+"&last="+last+"&token="+signed(claims{"sub": "ann", "groups": groups}), 0)
			}
			c := connect("", s.before)
			if s.query != "" && len(s.before) > 4 {
				for c.body.Scan() && !strings.Contains(c.body.Text(), `"type":"ping"`) { // it brings the tags
				}
			}
			pos := c.pos()
			c.leave(n)
			if s.meanwhile != nil {
				s.meanwhile(n)
			}
			storeToGroup(t, n, "room0", "old room")
			storeToGroup(t, n, "new", "new room")
			awaitStoreRead(t, n)
			if s.edit != nil {
				pos = s.edit(pos)
			}
			if got := storedAndGaps(t, n, connect(pos, s.after), "room0"); !slices.Equal(got, s.want) {
				t.Errorf("from %s, the client gets %q, want %q", pos, got, s.want)
			}
		})
	}
	one, few, many := numberedRooms(1), numberedRooms(3), numberedRooms(200)
	withNew := func(groups []string) []string { return append(slices.Clone(groups), "new") }
	f("the same few groups", story{before: few, after: few, want: []string{"old room"}})
	f("the same many groups", story{before: many, after: many, want: []string{"old room"}})
	f("one more of a few", story{before: few, after: withNew(few), want: []string{"gap", "old room"}})
	f("one more of many", story{before: many, after: withNew(many), want: []string{"gap"}})
	f("one more of many, with tags", story{before: many, after: withNew(many), query: "&gpos=@", want: []string{"gap", "old room"}})
	f("fewer of many, with tags", story{before: many, after: one, query: "&gpos=@", want: []string{"old room"}})
	f("no ticket", story{before: one, after: one, want: []string{"gap"},
		edit: func(pos string) string { return regexp.MustCompile(`_[^-]*`).ReplaceAllString(pos, "") }})
	f("another device has joined", story{before: one, after: withNew(one), query: "&gpos=@", want: []string{"gap", "old room"},
		meanwhile: func(n *testnode.Node) { resumeAs(t, n, "ann", "", "new").leave(n) }})
	f("a follow after a removal", story{before: one, query: "&gpos=@", want: []string{"gap", "old room"},
		meanwhile: func(n *testnode.Node) {
			storeToGroup(t, n, "room0", "before the removal")
			changeMember(t, n, http.MethodDelete, "room0", "ann")
			if status, body := callAPI(t, n, http.MethodPut, "/v1/users/ann/groups/room0", ""); status != http.StatusOK {
				t.Error(status, body)
			}
		}})
	f("a removal that was lifted", story{before: one, after: one, query: "&gpos=@", want: []string{"gap", "old room"},
		meanwhile: func(n *testnode.Node) {
			changeMember(t, n, http.MethodDelete, "room0", "ann")
			storeToGroup(t, n, "room0", "secret")
			changeMember(t, n, http.MethodPut, "room0", "ann")
		}})
}

func TestJoinsWriteNothing(t *testing.T) {
	t.Parallel()
	n := startWithTokens(t, withInbox)
	c := resumeAs(t, n, "ann", "", numberedRooms(50)...)
	c.leave(n)
	_, counts, err := storebackup.Read(bytes.NewReader(backUp(t, n)), func(*storebackup.Header, *storebackup.Record) error { return nil })
	if err != nil || counts.Acks != 0 {
		t.Errorf("the store has %+v, %v", counts, err)
	}
}

func TestClientThatLosesItsFirstGroupGetsAGap(t *testing.T) {
	t.Parallel()
	n := startWithTokens(t, withInbox)
	c := resumeAs(t, n, "ann", "", "room")
	pos := c.pos()
	c.leave(n)
	storeToGroup(t, n, "room", "withheld")
	changeMember(t, n, http.MethodDelete, "room", "ann")
	read(t, n, "resume=1&last="+pos+"&token="+signed(claims{"sub": "ann"}), 0).next(`"type":"gap"`)
}

func TestClientThatIsAddedToItsFirstGroupGetsItsStoredMessages(t *testing.T) {
	t.Parallel()
	n := startWithTokens(t, withInbox)
	connect := func(last string) *reader {
		return read(t, n, "resume=1&gpos=@&last="+last+"&token="+signed(claims{"sub": "ann"}), 0)
	}
	c := connect("")
	c.next(`"type":"position"`)
	if _, err := n.API.Send(t.Context(), pushdapi.Send{User: "ann", Class: "stored", Data: []byte(`"direct"`)}); err != nil {
		t.Fatal(err)
	}
	c.nextMessage("direct")
	pos := c.pos()
	c.leave(n)
	storeToGroup(t, n, "room", "secret")
	changeMember(t, n, http.MethodPut, "room", "ann")
	storeToGroup(t, n, "room", "welcome")
	awaitStoreRead(t, n)
	if got := storedAndGaps(t, n, connect(pos), "room"); !slices.Equal(got, []string{"welcome"}) {
		t.Errorf("from %s, the client gets %q", pos, got)
	}
}

func TestAddedMemberKeepsStoredMessagesAfterAChangeOfRights(t *testing.T) {
	t.Parallel()
	n := startWithTokens(t, withInbox)
	changeMember(t, n, http.MethodPut, "room", "ann")
	if _, err := n.API.RevokeTokens(t.Context(), "ann", false); err != nil {
		t.Fatal(err)
	}
	token := signed(claims{"sub": "ann", "iat": time.Now().Add(2 * time.Second).Unix()})
	c := read(t, n, "resume=1&token="+token, 0)
	storeToGroup(t, n, "room", "seen")
	c.nextMessage("seen")
	pos := c.pos()
	c.leave(n)
	storeToGroup(t, n, "room", "missed")
	if got := storedAndGaps(t, n, read(t, n, "resume=1&last="+pos+"&token="+token, 0), "room"); !slices.Equal(got, []string{"missed"}) {
		t.Errorf("from %s, the client gets %q", pos, got)
	}
}

func TestLiftedRemovalEndsOnlyTheTicketsFromBeforeIt(t *testing.T) {
	t.Parallel()
	n := startWithTokens(t, withInbox)
	visit := func(token string) (pos string) {
		c := read(t, n, "resume=1&token="+token, 0)
		storeToGroup(t, n, "room", "seen")
		c.nextMessage("seen")
		defer c.leave(n)
		return c.pos()
	}
	before := visit(signed(claims{"sub": "ann", "groups": []string{"room"}}))
	changeMember(t, n, http.MethodDelete, "room", "ann")
	storeToGroup(t, n, "room", "secret")
	awaitStoreRead(t, n)
	token := signed(claims{"sub": "ann", "groups": []string{"room"}, "iat": time.Now().Add(2 * time.Second).Unix()})
	after := visit(token)
	storeToGroup(t, n, "room", "missed")
	changeMember(t, n, http.MethodPut, "room", "ann")
	resume := func(pos string) []string {
		return storedAndGaps(t, n, read(t, n, "resume=1&last="+pos+"&token="+token, 0), "room")
	}
	if got := resume(after); !slices.Contains(got, "missed") {
		t.Errorf("a position from after the removal gives %q", got)
	}
	if got := resume(before); slices.Contains(got, "secret") || !slices.Contains(got, "gap") {
		t.Errorf("a position from before the removal gives %q", got)
	}
}

func TestSubscriberWhoAlsoFollowsLearnsOfTheEndOfTheFollow(t *testing.T) {
	t.Parallel()
	n := startWithTokens(t, withInbox)
	login := "resume=1&gaps=lost&token=" + signed(claims{"sub": "ann", "binds": []string{"room"}})
	c := read(t, n, login+"&subscribe=room", 0)
	storeToGroup(t, n, "room", "first")
	c.skipTo("first")
	if _, err := n.API.Follow(t.Context(), "ann", "room"); err != nil {
		t.Fatal(err)
	}
	publishText(t, n, pushdapi.Send{Group: "room"}, "second")
	c.skipTo("second")
	storeToGroup(t, n, "room", "third")
	c.skipTo("third")
	pos := c.pos()
	c.leave(n)
	publishText(t, n, pushdapi.Send{Group: "room"}, "withheld")
	if _, err := n.API.Unfollow(t.Context(), "ann", "room"); err != nil {
		t.Fatal(err)
	}
	read(t, n, login+"&last="+pos, 0).next(`"type":"gap"`)
}
