//go:build integration

package node_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// gpos returns the group position of the last line.
func (r *reader) gpos() string {
	_, after, _ := strings.Cut(r.body.Text(), `"gpos":"`)
	gpos, _, _ := strings.Cut(after, `"`)
	return gpos
}

func toRoom(t *testing.T, n *testnode.Node, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if _, err := n.API.Send(t.Context(), pushdapi.Send{Group: "room", Data: fmt.Appendf(nil, "%q", text)}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestGroupResumesOnALoneNode(t *testing.T) {
	n := testnode.Start(t, func(c *testnode.Config) {
		c.Knobs["replay.group_messages_max"], c.Knobs["queue.messages_max"] = "40", "4"
	})
	r := read(t, n, "user=u&subscribe=room", 0)
	r.next(`{"type":"position","group":"room","gpos":"`)
	start := r.gpos()
	r.leave(n)
	var texts []string
	for i := range 40 {
		texts = append(texts, fmt.Sprint("m", i))
	}
	toRoom(t, n, texts...)

	r = read(t, n, "user=u&subscribe=room@"+start, 0)
	for _, text := range texts { // ten times the queue
		r.next(`"group":"room","data":"` + text + `"}`)
	}
	toRoom(t, n, "live")
	r.next(`"live"`)
	last := r.gpos()

	r = read(t, n, "user=u&subscribe=room@"+start, 0)
	r.next(`{"type":"gap","reason":"replay","group":"room","gpos":"` + last + `"}`)
	read(t, n, "user=u&subscribe=room@undefined", 0).next(`{"type":"gap","reason":"replay","group":"room"`)
	toRoom(t, n, "after the gap")
	r.next(`"after the gap"`)
}

// A position outlives its node, even if the group had members only there.
func TestStoppedNodeHandsOnItsGroupLogs(t *testing.T) {
	t.Parallel()
	nodes := fleetOf(t, "a", "b", "c")
	r := read(t, nodes[0], "user=u&subscribe=room", 0)
	r.next(`"position"`)
	toRoom(t, nodes[1], "had")
	r.next(`"had"`)
	r.leave(nodes[0])
	toRoom(t, nodes[2], "before")
	nodes[0].Stop()
	toRoom(t, nodes[1], "after")
	for _, n := range nodes[1:] {
		back := read(t, n, "user=u&subscribe=room@"+r.gpos(), 0)
		back.next(`"before"`)
		back.next(`"after"`)
	}
}

// A member that resumes needs no gap for the connection, unlike a member without a group position.
func TestGroupPositionSparesTheGap(t *testing.T) {
	t.Parallel()
	nodes := fleetOf(t, "a", "b")
	for i, to := range nodes {
		r := read(t, nodes[0], fmt.Sprintf("user=u%d&resume=1&subscribe=room", i), 0)
		last := r.pos()
		r.next(`"position"`)
		r.conn.Close()
		toRoom(t, nodes[1], "missed")
		back := read(t, to, fmt.Sprintf("user=u%d&resume=1&last=%s&subscribe=room@%s", i, last, r.gpos()), 0)
		send(t, to, fmt.Sprint("u", i), `"end"`)
		seen := ""
		for !strings.Contains(seen, `"missed"`) || !strings.Contains(seen, `"end"`) {
			back.next("{")
			seen += back.body.Text()
		}
		if strings.Contains(seen, `"gap"`) {
			t.Errorf("on node %s: %s", to.Name(), seen)
		}
		read(t, nodes[0], fmt.Sprintf("user=u%d&resume=1&last=%s&group=room", i, r.withoutSum(last)), 0).next(`"type":"gap"`)
	}
}

// A message for one node makes the logs differ. It must still come once, and the positions must stay usable.
func TestGroupResumesAfterAMessageForOneNode(t *testing.T) {
	t.Parallel()
	nodes := fleetOf(t, "a", "b")
	a, b := nodes[0], nodes[1]
	r := read(t, a, "user=u&subscribe=room", 0)
	r.next(`"position"`)
	read(t, b, "user=v&subscribe=room", 0).next(`"position"`)
	if _, err := a.API.SendHere(t.Context(), pushdapi.Send{Group: "room", Data: []byte(`"here"`)}); err != nil {
		t.Fatal(err)
	}
	r.next(`"here"`)
	toRoom(t, b, "everywhere")
	for _, n := range nodes {
		read(t, n, "user=u&subscribe=room@"+r.gpos(), 0).next(`"everywhere"`)
	}
}
