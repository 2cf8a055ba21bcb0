//go:build integration

package acks_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/acks"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

func confirmAck(x *inboxtest.Node, user string, seq uint64) error {
	result := make(chan error, 1)
	x.Acks.ConfirmAck(user, seq, func(err error) { result <- err })
	return <-result
}

func expectStored(x *inboxtest.Node, user string, want uint64) {
	x.T.Helper()
	if at, err := x.Acks.Stored(x.T.Context(), user); err != nil || at.Seq != want {
		x.T.Errorf("the store has the cursor %d, %v; want %d", at.Seq, err, want)
	}
}

// limitCursorSize makes the store refuse larger cursors. -1 removes the limit.
func limitCursorSize(x *inboxtest.Node, bytes int32) {
	x.T.Helper()
	info, err := x.Client.LeaderInfo(x.T.Context(), streams.Acks)
	if err == nil {
		info.Config.MaxMsgSize = bytes
		_, err = x.Client.JS.UpdateStream(x.T.Context(), info.Config)
	}
	if err != nil {
		x.T.Fatal(err)
	}
}

func TestAckNeverMovesBackwards(t *testing.T) {
	s := inboxtest.NewServer(t)
	fast, slow := inboxtest.Open(t, s), inboxtest.Open(t, s)
	first, second := fast.Store("ann", "", "1").Seq, fast.Store("ann", "", "2").Seq
	fast.Ack("ann", second)
	fast.Close()
	slow.Ack("ann", first)
	slow.Close()
	expectStored(slow, "ann", second)
}

func TestAckOfAnotherNodeBetweenReadAndWrite(t *testing.T) {
	s := inboxtest.NewServer(t)
	x, other := inboxtest.Open(t, s), inboxtest.Open(t, s, "inbox.timeout", "30s")
	low, high := x.Store("ann", "", "1").Seq, x.Store("ann", "", "2").Seq
	for user, seqs := range map[string][2]uint64{"ann": {low, high}, "bob": {high, low}} {
		interfere := sync.OnceValue(func() bool { return confirmAck(other, user, seqs[1]) == nil })
		if err := x.Acks.RaiseWith(t.Context(), user, func(string) (acks.Cursor, bool) { return acks.Cursor{Seq: seqs[0]}, interfere() }); err != nil {
			t.Fatal(err)
		}
		expectStored(x, user, high)
	}
}

func TestAckReplacesTheCursorOfALostStore(t *testing.T) {
	x := inboxtest.Open(t, inboxtest.NewServer(t), "inbox.timeout", "30s")
	seq := x.Store("ann", "", "1").Seq
	if err := errors.Join(confirmAck(x, "ann", seq+1000), confirmAck(x, "ann", seq)); err != nil {
		t.Fatal(err)
	}
	expectStored(x, "ann", seq)
}

func TestRefusedAckIsNotConfirmedAndIsRetried(t *testing.T) {
	x := inboxtest.Open(t, inboxtest.NewServer(t))
	seq := x.Store("ann", "", "1").Seq
	limitCursorSize(x, 1)
	result := make(chan error, 1)
	x.Acks.ConfirmAck("ann", seq, func(err error) { result <- err })
	x.Await("a failed write", func() bool { return x.Acks.Failures().Load() > 0 })
	x.Acks.FailWaiters()
	if err := <-result; !errors.Is(err, store.ErrUnavailable) {
		t.Errorf("the result of a refused write is %v", err)
	}
	x.Acks.Failures().Add(acks.FailuresMax)
	x.Await("the fault", func() bool { return errors.Is(x.Fault(), acks.ErrWritesFail) })
	limitCursorSize(x, -1)
	x.Close()
	expectStored(x, "ann", seq)
	if confirmAck(x, "bob", seq) == nil {
		t.Error("a closed inbox has confirmed an ack")
	}
}

func TestAckIsReportedOnlyOnceItIsStored(t *testing.T) {
	reported := make(chan uint64, 10)
	x := inboxtest.OpenWith(t, inboxtest.NewServer(t), func(c *inboxtest.Config) {
		c.Acked = func(_ string, seq uint64) { reported <- seq }
	})
	seq := x.Store("ann", "", "1").Seq
	limitCursorSize(x, 1)
	x.Ack("ann", seq)
	x.Acks.Set("bob", acks.Cursor{Seq: seq, Parked: 1}) // not an acknowledgement
	x.Acks.FlushAcks(t.Context())
	if len(reported) > 0 || x.Acks.PendingAcks()["ann"] != seq {
		t.Fatalf("a refused write caused %d reports, and left %v pending", len(reported), x.Acks.PendingAcks())
	}
	limitCursorSize(x, -1)
	x.Await("the write", func() bool {
		x.Acks.FlushAcks(t.Context())
		return x.Acks.Dirty() == 0
	})
	expectStored(x, "ann", seq)
	if count := len(reported); count != 1 || <-reported != seq || len(x.Acks.PendingAcks()) > 0 {
		t.Errorf("%d reports, and %v pending; want one report of %d", count, x.Acks.PendingAcks(), seq)
	}
}

func TestManyAcksShareTheirReads(t *testing.T) {
	x := inboxtest.Open(t, inboxtest.NewServer(t))
	seq := x.Store("ann", "", "1").Seq
	const users = 1500
	before := x.Client.Conn.Stats().OutMsgs
	for i := range users {
		x.Ack(fmt.Sprint(i), seq)
	}
	x.Await("the writes", func() bool { return x.Acks.Dirty() == 0 })
	expectStored(x, "1499", seq)
	if n := x.Client.Conn.Stats().OutMsgs - before; n > users*3/2 {
		t.Errorf("%d requests for %d acknowledgements", n, users)
	}
}

func TestAckIsReportedOnlyIfItCoversAMessage(t *testing.T) {
	reported := make(chan uint64, 10)
	x := inboxtest.OpenWith(t, inboxtest.NewServer(t), func(c *inboxtest.Config) {
		c.Acked = func(_ string, seq uint64) { reported <- seq }
	})
	f := func(ack func(string, uint64), seq uint64, want bool) {
		t.Helper()
		ack("ann", seq)
		x.Await("the report", func() bool {
			x.Acks.FlushAcks(t.Context())
			return len(x.Acks.PendingAcks()) == 0
		})
		if got := len(reported) > 0 && <-reported == seq; got != want {
			t.Errorf("reported %t, want %t", got, want)
		}
	}
	foreign := func() uint64 { return x.Store("bob", "", "1").Seq }
	f(x.Ack, foreign(), false)
	before := foreign()
	x.Store("ann", "", "1")
	f(x.Ack, before, false)
	after := foreign()
	f(x.Ack, after, true)
	f(x.Ack, after, false)
	f(x.Acks.Inherit, after, true)
	f(x.Ack, foreign(), false)
}
