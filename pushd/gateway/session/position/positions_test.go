package position_test

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

func lateRig(t *testing.T, open bool) (*sessiontest.Rig, *sessiontest.LateStore) {
	in := &sessiontest.LateStore{Open: open, Acks: map[string]uint64{}}
	return sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Store.Inbox = in }), in
}

func TestPositionSurvivesUntilTheStoreIsOpen(t *testing.T) {
	for _, groups := range []string{"", "&group=other"} {
		r, in := lateRig(t, false)
		c := r.WS("user=u&resume=1&last=test1-0-100-100" + groups) // as released, without an owner
		got := c.Hello.Str("pos")
		if epoch := got[:min(len(got), push.EpochLen)]; wire.SumOf(epoch) != 0 && wire.IsFrom(epoch, "test1") {
			got = "test1" + got[len(epoch):]
		}
		if got != sessiontest.PositionOf("u", 100) {
			t.Errorf("hello has position %q, want %q", got, sessiontest.PositionOf("u", 100))
		}
		r.Send("u", "1", slab.Meta{})
		if p, _ := wire.ParsePos(c.ExpectData("1").Str("pos")); p.Stored != 100 || p.Groups != 100 {
			t.Errorf("an ordinary message has position %+v", p)
		}
		r.Do(func() {
			in.Mu.Lock()
			in.Open = true
			in.Mu.Unlock()
			r.Table.MailCame()
		})
		c.ExpectData("news")
	}
}

func TestUnusablePositionAcknowledgesNothing(t *testing.T) {
	for _, last := range []string{sessiontest.PositionOf("alice", 100), sessiontest.PositionOf("bob", 900)} {
		r, in := lateRig(t, true)
		c := r.WS("user=bob&resume=1&last=" + last)
		c.ExpectType("gap")
		c.Say(fmt.Sprintf(`{"type":"ack","pos":%q}`, sessiontest.PositionOf("alice", 100)))
		for c.Read().Str("type") != "error" {
		}
		in.Mu.Lock()
		if len(in.Acks) > 0 {
			t.Errorf("position %s acknowledged %v", last, in.Acks)
		}
		in.Mu.Unlock()
	}
}

func TestReplayLongerThanTheQueue(t *testing.T) {
	r := sessiontest.New(t, "replay.messages_max", "4096", "queue.messages_max", "16")
	first := r.WS("user=u&resume=1")
	first.Conn.Close()
	r.Eventually("gone", func() bool { return r.Table.Live() == 0 })
	for i := range 500 {
		r.Send("u", strconv.Itoa(i), slab.Meta{})
	}
	c := r.WS("user=u&resume=1&last=" + first.Hello.Str("pos"))
	r.Send("u", "500", slab.Meta{})
	for i := range 501 {
		c.ExpectData(strconv.Itoa(i))
	}
}
