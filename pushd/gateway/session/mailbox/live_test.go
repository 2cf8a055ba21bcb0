package mailbox_test

import (
	"fmt"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// laggingInbox has passed on the messages up to 7, while the store has group messages up to 10.
type laggingInbox struct{ awayInbox }

func numbered(seq uint64) store.Message {
	return store.Message{Seq: seq, Data: fmt.Appendf(nil, `"data":%d}`, seq)}
}

func (*laggingInbox) Read(q store.Ask) bool {
	got := &store.Batch{Upto: 10}
	for seq := q.After + 1; q.All != nil && seq <= got.Upto; seq++ {
		got.Messages = append(got.Messages, numbered(seq))
	}
	go q.Got(got)
	return true
}

// Only its position keeps a client from getting messages that are older than those it already has.
func TestGroupMessagesOnALaggingNode(t *testing.T) {
	f := func(last string, read, live []string) {
		r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Store.Inbox = &laggingInbox{} })
		c := r.WS("user=u&group=news&resume=1&last=" + last)
		for _, data := range read {
			c.ExpectData(data)
		}
		r.Do(func() {
			for seq := uint64(8); seq <= 11; seq++ {
				msg, _ := r.Node.Messages.NewStored(numbered(seq).Data, r.Conns.Loop.Now(), 0, slab.Origin{Seq: seq})
				r.Parts.Positions.Stored().ToMember(1, r.Conns.Conn(1), msg, seq, false)
				r.Conns.Queues.Bin().Release(msg)
			}
		})
		for _, data := range live {
			c.ExpectData(data)
		}
	}
	f(sessiontest.PositionOf("u", 9), []string{"10"}, []string{"11"})
	f("", nil, []string{"8", "9", "10", "11"})
}

func TestClientThatStopsAcknowledgingIsCounted(t *testing.T) {
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Store.Inbox = &laggingInbox{} })
	c := r.WS("user=u&group=news&resume=1")
	overdueAfter := func(seq uint64, ack bool) (users int) {
		r.Do(func() {
			msg, _ := r.Node.Messages.NewStored(numbered(seq).Data, r.Conns.Loop.Now(), 0, slab.Origin{Seq: seq})
			r.Parts.Positions.Stored().ToMember(1, r.Conns.Conn(1), msg, seq, false)
			r.Conns.Queues.Bin().Release(msg)
		})
		pos := c.Read().Str("pos")
		if ack {
			c.Say(`{"type":"ack","pos":"` + pos + `"}`)
		}
		c.Ask(`{"type":"bind","group":"news"}`, "ok", "") // the node has read everything before it
		r.Do(func() {
			r.Conns.NowMS += 11_000 * uint32(seq) // later than at each earlier sweep
			r.Conns.SweepUnserved(false)
			r.Conns.UpdateClock()
		})
		for _, s := range r.Node.Meters.Outcomes.Failures() {
			if s.Kind == pushdapi.RequestUnacked {
				users += len(s.Users)
			}
		}
		return users
	}
	if n := overdueAfter(8, false); n != 0 {
		t.Errorf("%d users are overdue, although no client of the application acknowledges", n)
	}
	if n := overdueAfter(9, true); n != 0 {
		t.Errorf("%d users are overdue after an acknowledgement", n)
	}
	if n := overdueAfter(10, false); n != 1 {
		t.Errorf("got %d users, want 1", n)
	}
}
