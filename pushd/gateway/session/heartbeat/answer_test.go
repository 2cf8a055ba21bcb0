package heartbeat_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws/wstest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// A client that reads nothing is found though its queue is empty: the kernels
// have taken all. Once it has read on, it is late no more.
func TestClientThatReadsLateIsFound(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t)
	c := r.RawWS("user=u")
	idle := r.RawWS("user=idle") // owes an answer too, and no message waits for it
	r.Do(func() { r.Heartbeat.SendPing(2, r.Conns.Conn(2)) })
	for range 100 {
		r.Send("u", `"x"`, slab.Meta{})
	}
	r.Eventually("late", func() bool { return len(r.Table.Late()) == 1 && r.Table.Late()[0].Slot == 1 })
	r.Do(func() {
		if b := r.Table.Backlog(1); b.Conns != 0 || b.Late != 1 || b.LateSeconds < 1 || b.OldestSeconds != 0 {
			t.Errorf("%+v", b)
		}
		if d, _ := r.Table.Describe(r.Conns.Handle(1)); d.LateSeconds < 1 || d.Wait.State != "known" || d.Wait.Seconds < 1 {
			t.Errorf("late by %v s, wait %+v", d.LateSeconds, d.Wait)
		}
	})
	read := make(chan struct{})
	go func() { // ended by the end of the connection
		defer close(read)
		for {
			f, err := wstest.ReadFrame(c.Reader)
			if err != nil {
				return
			}
			if f.Op == wstest.PingOp {
				_, _ = c.Conn.Write(wstest.Frame(true, 0, wstest.PongOp, ""))
			}
		}
	}()
	r.Eventually("late no more", func() bool { return r.Table.Late() == nil })
	c.Close()
	<-read
	idle.Close()
}

// A client behind a slow proxy answers every ping, but late. It gets too few messages to be pinged as a busy client.
func TestClientStaysBehindUntilItAnswersInTime(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t)
	c := r.RawWS("user=u")
	defer c.Close()
	behind := func() bool { return r.Heartbeat.Behind(1) > 0 }
	awaitPing := func() {
		for {
			f, err := wstest.ReadFrame(c.Reader)
			if err != nil {
				t.Fatal(err)
			}
			if f.Op == wstest.PingOp {
				return
			}
		}
	}
	pong := func() { _, _ = c.Conn.Write(wstest.Frame(true, 0, wstest.PongOp, "")) }
	r.Send("u", `"x"`, slab.Meta{})
	r.Do(func() { r.Heartbeat.SendPing(1, r.Conns.Conn(1)) })
	awaitPing()
	r.Eventually("an overdue answer", behind)
	pong()
	awaitPing()
	r.Do(func() {
		if !behind() {
			t.Error("a late answer has ended the delay")
		}
	})
	r.Eventually("an answer in time", func() bool { pong(); return !behind() })
}

func TestClientThatGetsMessagesIsPingedOnceInEachInterval(t *testing.T) {
	t.Parallel()
	f := func(keepsSending bool) {
		t.Helper()
		r := sessiontest.New(t)
		r.RawWS("user=u")
		r.Send("u", `"x"`, slab.Meta{})
		r.Eventually("the message is counted", func() bool { return r.Conns.Queues.Window(&r.Conns.Conn(1).Queue) != nil })
		const interval, tick, rounds = 25_000, 100, 4
		r.Do(func() { // a clock of our own
			before, window := r.Conns.Totals.Pings, r.Conns.Queues.Window(&r.Conns.Conn(1).Queue)
			for range (rounds*interval + interval/2) / tick {
				r.Conns.NowMS += tick
				window.At = r.Conns.NowMS
				r.Heartbeat.Sweep()
				r.Heartbeat.Answered(1)
				if keepsSending || r.Heartbeat.Pinged(1) {
					r.Heartbeat.Received(1)
				}
			}
			if pings := r.Conns.Totals.Pings - before; pings != rounds {
				t.Errorf("keeps sending %v: %d pings in %d intervals", keepsSending, pings, rounds)
			}
		})
	}
	f(true)
	f(false)
}
