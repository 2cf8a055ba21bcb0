package output_test

import (
	"testing"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// A poll is answered once its messages are written, in however many pieces, and
// whatever had to be told behind them.
func TestPollThroughATightSocketIsAnswered(t *testing.T) {
	r := sessiontest.New(t, "queue.messages_max", "1")
	for i := range 40 {
		c := r.RawBuffer(8 << 10)
		c.Ask("user=u")
		r.Eventually("poll waits", r.Waiting(1))
		r.Do(func() {
			for s := uint32(1); s < r.Conns.High(); s++ {
				if record := r.Conns.Conn(s); record.State() == conn.StateOpen {
					_ = unix.SetsockoptInt(record.FD(), unix.SOL_SOCKET, unix.SO_SNDBUF, 1)
				}
			}
		})
		for range 3 {
			r.Send("u", `"`+sessiontest.Pad(20<<10+i*337)+`"`, slab.Meta{})
		}
		c.Answer()
		c.Close()
	}
}
