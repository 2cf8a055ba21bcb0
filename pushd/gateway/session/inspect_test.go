package session_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/session"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/instrument"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/meter/trace"
)

func events(s *trace.Subscription, n int) (list []string) {
	deadline := time.After(sessiontest.Timeout)
	for range n {
		select {
		case e := <-s.C:
			text := fmt.Sprintf("%s %d %d", e.Event, e.Seq, e.Bytes)
			if e.Event == "close" || e.Event == "up" {
				text += " " + e.Note
			}
			list = append(list, text)
		case <-deadline:
			return append(list, "nothing more")
		}
	}
	return list
}

func TestTraceOfAWatchedUser(t *testing.T) {
	r := sessiontest.New(t)
	sub := r.Node.Meters.Tracer.Watch("u")
	other := r.Node.Meters.Tracer.Watch("nobody")
	r.WS("user=x") // not watched
	c := r.WS("user=u")
	r.Send("u", "123", slab.Meta{})
	c.ExpectData("123")
	c.Ask(`{"type":"ping"}`, "pong", "")
	kick(r, push.CloseKicked)
	c.Conn.Close()
	want := []string{"open 0 0", "offer 1 11", "write 1 11", "up 0 15 ping", "close 0 0 kicked"}
	if got := events(sub, len(want)); !slices.Equal(got, want) {
		t.Errorf("events %q, want %q", got, want)
	}
	if len(other.C) != 0 {
		t.Errorf("%d events of a user that was not there", len(other.C))
	}
	sub.Close()
	sub.Close()
	other.Close()
	if r.Node.Meters.Tracer.Active() {
		t.Error("somebody still watches")
	}
}

func TestTraceMayBeginLaterAndLosesRatherThanWaits(t *testing.T) {
	r := sessiontest.New(t)
	c := r.WS("user=u")
	sub := r.Node.Meters.Tracer.Watch("u")
	defer sub.Close()
	r.Do(func() { r.Table.SetTraced(r.Conns.Handle(1), true) })
	n := cap(sub.C)
	for i := range n { // two events each
		r.Send("u", fmt.Sprint(i), slab.Meta{})
	}
	for i := range n {
		c.ExpectData(fmt.Sprint(i))
	}
	if len(sub.C) != n || sub.Lost() != uint64(n) {
		t.Errorf("%d events wait, %d lost; want %d and %d", len(sub.C), sub.Lost(), n, uint64(n))
	}
	r.Do(func() { r.Table.SetTraced(r.Conns.Handle(1), false) })
	r.Send("u", "1", slab.Meta{})
	c.ExpectData("1")
	if sub.Lost() != uint64(n) {
		t.Error("traced on")
	}
}

func TestDescribe(t *testing.T) {
	r := sessiontest.New(t, "queue.messages_max", "500")
	c := r.WS("user=u&group=g&group=h")
	c.Ask(`{"type":"login","user":"v"}`, "ok", "")
	for i := range 3 {
		r.Send("u", fmt.Sprint(i), slab.Meta{})
		c.ExpectData(fmt.Sprint(i))
	}
	var d pushdapi.Conn
	ok := false
	r.Do(func() { d, ok = r.Table.Describe(r.Conns.Handle(1)) })
	if !ok || d.Conn != "0.1.1" || d.User != "v" || d.Proto != "ws" || d.State != "open" || d.Peer != c.Conn.LocalAddr().String() {
		t.Errorf("%v %+v", ok, d)
	}
	slices.Sort(d.Users)
	slices.Sort(d.Groups)
	if !slices.Equal(d.Users, []string{"u", "v"}) || !slices.Equal(d.Groups, []string{"g", "h"}) {
		t.Errorf("users %v, groups %v", d.Users, d.Groups)
	}
	if d.Totals.Offered != 3 || d.Totals.Delivered != 3 || d.Totals.Received != 1 || d.Totals.BytesOut != 3*9 || d.QueueLimit != 500 {
		t.Errorf("totals %+v, limit %d", d.Totals, d.QueueLimit)
	}
	if d.In <= 0 || d.Out <= 0 || d.AgeSeconds < 0 || d.AgeSeconds > 60 {
		t.Errorf("rates %v, %v, age %v", d.In, d.Out, d.AgeSeconds)
	}
	if d.TCP == nil || d.TCP.State != "established" || d.TCP.CongestionWindow == 0 || d.TCP.SegmentsOut == 0 || d.TCP.RTTSeconds <= 0 {
		t.Errorf("TCP %+v", d.TCP)
	}
	r.Do(func() { _, ok = r.Table.Describe(push.MakeHandle(0, 0, 1, 2)) })
	if ok {
		t.Error("a connection that never was is described")
	}
}

func TestBacklogAndSnapshotCountWhatWaits(t *testing.T) {
	r := sessiontest.New(t, "queue.messages_max", "40", "queue.bytes_max", "64MiB")
	r.WS("user=idle")
	c := r.Blocked("u", 60, 64<<10)
	var b, hard session.Backlog
	var s instrument.Snapshot
	var d pushdapi.Conn
	for b.OverHard == 0 { // the kernel may have taken one more meanwhile
		r.Send("u", `"`+sessiontest.Pad(64<<10)+`"`, slab.Meta{})
		r.Eventually("inbox empty", func() bool { return r.Loop.Inbox() == 0 })
		r.Do(func() {
			b, hard = r.Table.Backlog(0.5), r.Table.Backlog(2)
			r.Instruments.Meter.Snapshot(&s)
			d, _ = r.Table.Describe(r.Conns.Handle(2))
		})
	}
	if b.Conns != 1 || b.OverSoft != 1 || hard.OverSoft != 0 || b.OldestSeconds < 0 || b.OldestSeconds > 60 {
		t.Errorf("backlog %+v, %+v", b, hard)
	}
	if s.Totals.Queued != 40 || s.Totals.QueuedBytes < 40*64<<10 || s.Live != 2 || s.SlabBytes == 0 || s.Totals.Open[push.ProtoWS] != 2 {
		t.Errorf("snapshot %+v, %d live, %d bytes", s.Totals, s.Live, s.SlabBytes)
	}
	if got := s.Totals.Delivered + uint64(s.Totals.Queued) + s.Totals.DroppedTotal(); got != s.Totals.Offered {
		t.Errorf("%d offered, but %d delivered, waiting or dropped", s.Totals.Offered, got)
	}
	if d.Queued != 40 || d.OldestSeconds < 0 || d.Wait.State == "none" || d.TCP == nil || d.TCP.SendBufferBytes == 0 {
		t.Errorf("%+v, TCP %+v", d, d.TCP)
	}
	c.Reset()
	r.Eventually("gone", func() bool { return r.Table.Backlog(0.5) == session.Backlog{} })
	row := r.Node.Meters.Closed.List(push.CloseGone, 1)[0]
	if row.Queued < 38 || row.User != "u" || row.Drops != uint64(s.Totals.DroppedTotal()) || row.Peak100 < 40 || row.In10 <= 0 ||
		!strings.Contains(row.Detail, "reset") || row.Peer != c.LocalAddr().String() || row.Proto != "ws" {
		t.Errorf("closed row %+v", row)
	}
}
