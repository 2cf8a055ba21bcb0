package position_test

import (
	"fmt"
	"testing"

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
