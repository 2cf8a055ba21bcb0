package sessiontest

import (
	"context"
	"io"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// batch fills two writes and half a socket.
const batch = 2 * output.FramesPerWrite

func DeliverOn(b *testing.B, r *Rig) {
	c := r.RawWS("user=u")
	_ = c.SetDeadline(time.Time{})
	var read atomic.Int64
	go func() { _, _ = io.Copy(counting{&read}, c.Conn) }() // ends with the rig
	text := `"id":"order-123456","user":"user-12345","data":"` + Pad(60) + `"}`
	ref, tail, _ := r.Node.Messages.New(len(text), slab.Meta{})
	copy(tail, text)
	defer r.Node.Messages.Release(ref)
	t := r.Table
	writes, n := uint64(0), 0
	mirrored := teewire.Message{User: []byte("u"), Data: make([]byte, 102)}
	b.ResetTimer()
	for ; n < b.N; n += batch {
		if err := r.Loop.Do(context.Background(), func() {
			before := r.Conns.Totals.Writes
			for range batch {
				r.Node.Messages.Retain(ref, 1)
				if r.Node.Meters.Tap.Active() {
					r.Node.Meters.Tap.Publish(&mirrored)
				}
				t.Item(&reactor.Item{H: r.Conns.Handle(1), Msg: ref})
				t.Turn()
			}
			writes += r.Conns.Totals.Writes - before
		}); err != nil {
			b.Fatal(err)
		}
		b.StopTimer()
		for read.Load() < int64(n+batch)*100 {
			runtime.Gosched()
		}
		b.StartTimer()
	}
	b.ReportMetric(float64(writes)/float64(n), "writes/op")
}

type counting struct{ n *atomic.Int64 }

func (c counting) Write(b []byte) (int, error) {
	c.n.Add(int64(len(b)))
	return len(b), nil
}
