package mailbox_test

import (
	"fmt"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// Each poll has written an ordinary message before the store responds.
func TestPollWaitsForTheStore(t *testing.T) {
	t.Parallel()
	f := func(response *store.Batch, want string) {
		t.Helper()
		in := &busyInbox{queue: make(chan store.Ask, 10)}
		r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Store.Inbox = in })
		c := r.Raw()
		c.Ask("user=ann&poll=300")
		read := <-in.queue
		r.Send("ann", "1", slab.Meta{})
		r.Eventually("the message is written", func() bool {
			written := r.Conns.Conn(1).Is(conn.FlagAnswer)
			return written || read.Canceled.Load()
		})
		if response != nil {
			read.Got(response)
		}
		frames, _ := c.Answer()
		var got []any
		for _, frame := range frames {
			if frame["incomplete"] != nil {
				got = append(got, "incomplete")
			} else if frame["type"] == nil {
				got = append(got, frame["data"])
			}
		}
		if fmt.Sprint(got) != want {
			t.Errorf("got %v, want %s", frames, want)
		}
	}
	f(&store.Batch{From: 5, Upto: 7, Messages: []store.Message{{Seq: 6, Data: []byte(`"data":2}`)}}}, "[1 2]")
	f(&store.Batch{Upto: 7}, "[1]")
	f(&store.Batch{Err: store.ErrUnavailable}, "[1]")
	f(nil, "[1 incomplete]")
}
