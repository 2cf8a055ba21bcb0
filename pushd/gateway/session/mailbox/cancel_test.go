package mailbox_test

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// busyInbox only queues its reads.
type busyInbox struct {
	awayInbox
	queue chan store.Ask
}

func (b *busyInbox) Read(a store.Ask) bool {
	b.queue <- a
	return true
}

func TestClosingCancelsReads(t *testing.T) {
	in := &busyInbox{queue: make(chan store.Ask, 10)}
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Store.Inbox = in })
	r.WS("user=ann")
	first := <-in.queue
	if first.Canceled == nil || first.Canceled.Load() {
		t.Fatalf("the read of an open connection: %+v", first)
	}
	r.Do(func() { r.Table.CloseAll(push.CloseDrain) })
	testwait.For(30*time.Second).Until(t, "the read is canceled", first.Canceled.Load)

	r.WS("user=ann")
	second := <-in.queue
	first.Got(&store.Batch{Err: store.ErrCanceled})
	second.Got(&store.Batch{From: 5, More: true, Messages: []store.Message{{Seq: 6, Data: []byte("1")}}})
	if third := <-in.queue; third.After != 6 || third.Canceled.Load() {
		t.Errorf("the next connection continues with %+v", third)
	}
}
