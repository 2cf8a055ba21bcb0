package session

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws/wstest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// A client that reads nothing is found though its queue is empty: the kernels
// have taken all. Once it has read on, it is late no more.
func TestClientThatReadsLateIsFound(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.rawWS("user=u")
	idle := r.rawWS("user=idle") // owes an answer too, and no message waits for it
	r.do(func() { r.table.SendPing(2, &r.table.Conns[2]) })
	for range 100 {
		r.send("u", `"x"`, slab.Meta{})
	}
	r.eventually("late", func() bool { return len(r.table.Late()) == 1 && r.table.Late()[0].Slot == 1 })
	r.do(func() {
		if b := r.table.Backlog(1); b.Conns != 0 || b.Late != 1 || b.OldestSeconds < 1 {
			t.Errorf("%+v", b)
		}
		if d, _ := r.table.Describe(r.table.Handle(1)); d.LateSeconds < 1 || d.Wait.State != "known" || d.Wait.Seconds < 1 {
			t.Errorf("late by %v s, wait %+v", d.LateSeconds, d.Wait)
		}
	})
	read := make(chan struct{})
	go func() { // ended by the end of the connection
		defer close(read)
		for {
			f, err := wstest.ReadFrame(c.br)
			if err != nil {
				return
			}
			if f.Op == wstest.PingOp {
				_, _ = c.Conn.Write(wstest.Frame(true, 0, wstest.PongOp, ""))
			}
		}
	}()
	r.eventually("late no more", func() bool { return r.table.Late() == nil })
	c.Close()
	<-read
	idle.Close()
}
