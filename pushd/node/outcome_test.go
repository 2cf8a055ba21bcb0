//go:build integration

package node_test

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// pos is the position in the line read last.
func (r *reader) pos() string {
	_, after, _ := strings.Cut(r.body.Text(), `"pos":"`)
	pos, _, _ := strings.Cut(after, `"`)
	return pos
}

// posWithSum reads until a frame has a position that covers the client's groups.
func (r *reader) posWithSum() string {
	for strings.HasPrefix(r.pos(), r.epoch) || r.pos() == "" {
		r.next("{")
	}
	return r.pos()
}

// withoutSum returns a position that does not cover groups, as the last release has written it.
func (r *reader) withoutSum(pos string) string { return r.epoch + pos[len(r.epoch):] }

// leave ends the connection and waits until the node has seen it.
func (r *reader) leave(n *testnode.Node) {
	r.t.Helper()
	r.conn.Close()
	n.Eventually("it has left", func(s *pushdapi.Stats) bool { return s.Users == 0 })
}

func expectSend(t *testing.T, n *testnode.Node, m pushdapi.Send, want pushdapi.Result) {
	t.Helper()
	m.Data = json.RawMessage(`"paid"`)
	got, err := n.API.Send(t.Context(), m)
	if err != nil || !reflect.DeepEqual(*got, want) {
		t.Fatalf("send %+v: %+v, %v; want %+v", m, got, err, want)
	}
}

// What is answered about a message is what becomes of it, also when its receiver
// was told goodbye and has not left yet.
func TestAnswersAreTrueOfWhoLeaves(t *testing.T) {
	n := testnode.Start(t, func(c *testnode.Config) { c.Knobs["close.wait"] = "1m" })
	leaving := func(query string) (c *reader, pos string) {
		t.Helper()
		c = read(t, n, query, 0)
		pos = c.pos()
		if k, err := n.API.KickUser(t.Context(), "u"); err != nil || k.Kicked != 1 {
			t.Fatalf("kick: %+v, %v", k, err)
		}
		c.next(`"type":"close"`)
		return c, pos
	}
	again := pushdapi.Result{Dropped: map[string]uint64{"duplicate": 1}}

	m := pushdapi.Send{User: "u", ID: "order-9"}
	c, _ := leaving("user=u")
	expectSend(t, n, m, pushdapi.Result{Dropped: map[string]uint64{"gone": 1}})
	c.leave(n)
	c = read(t, n, "user=u", 0)
	expectSend(t, n, m, pushdapi.Result{Delivered: 1}) // nobody has had it
	c.next("paid")
	expectSend(t, n, m, again)
	c.leave(n)

	m.ID = "order-10"
	c, pos := leaving("user=u&resume=1")
	expectSend(t, n, m, pushdapi.Result{Absent: 1, Kept: 1})
	c.leave(n)
	read(t, n, "user=u&resume=1&last="+pos, 0).next("paid")
	expectSend(t, n, m, again)
}

func TestAStoppingNodeKeepsNothing(t *testing.T) {
	n := testnode.Start(t, func(c *testnode.Config) { c.Knobs["close.wait"] = "1m" })
	read(t, n, "user=gone&resume=1", 0).leave(n)
	m := pushdapi.Send{User: "gone"}
	expectSend(t, n, m, pushdapi.Result{Absent: 1, Kept: 1})
	c := read(t, n, "user=u", 0)
	stopped := make(chan struct{})
	go func() { n.Stop(); close(stopped) }() // it waits for c to leave
	c.next(`"type":"drain"`)
	expectSend(t, n, m, pushdapi.Result{Absent: 1})
	c.conn.Close()
	<-stopped
}

// A position without a sum says nothing about groups, so its client gets a gap if they have had a message.
func TestWhoMissesARoomIsTold(t *testing.T) {
	n := testnode.Start(t, nil)
	c := read(t, n, "user=u&group=room&resume=1", 0)
	last := "&resume=1&last=" + c.withoutSum(c.pos())
	c.leave(n)
	expectSend(t, n, pushdapi.Send{User: "u"}, pushdapi.Result{Absent: 1, Kept: 1})
	c = read(t, n, "user=u&group=room"+last, 0)
	c.next("paid")
	c.leave(n)
	expectSend(t, n, pushdapi.Send{Group: "room"}, pushdapi.Result{})
	c = read(t, n, "user=u&group=other"+last, 0)
	c.next("paid")
	c.leave(n)
	c = read(t, n, "user=u&group=room"+last, 0)
	c.next(`"type":"gap"`)
	c.next("paid")

	// Between two polls nothing is missed by whoever was answered.
	poll := "user=p&group=polls&poll=30"
	c = read(t, n, poll, 0)
	expectSend(t, n, pushdapi.Send{Group: "polls"}, pushdapi.Result{Delivered: 1})
	c.next("paid")
	last = "&last=" + c.pos()
	for c.body.Scan() { // to the end of the answer
	}
	c = read(t, n, poll+last, 0)
	expectSend(t, n, pushdapi.Send{User: "p"}, pushdapi.Result{Delivered: 1})
	c.next("paid")
}
