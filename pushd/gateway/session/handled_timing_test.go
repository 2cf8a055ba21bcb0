package session_test

import (
	"io"
	"runtime"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// BenchmarkReceipts compares the CPU time of a loop for a client with receipts and for one without, in alternating
// rounds. Each message has its own write. The time omits the publish and the loop's wake-ups, which both sides share,
// so the share in a whole node is lower.
func BenchmarkReceipts(b *testing.B) {
	const ack, receipt = `{"type":"ack","seq":1`, `,"handled":[25,1234,210]}`
	b.Run("ack for each message", func(b *testing.B) { compareFrames(b, 1, ack+"}", ack+receipt) })
	b.Run("ack for 25 messages", func(b *testing.B) { compareFrames(b, 25, ack+"}", ack+receipt) })
	b.Run("own frame for 200 messages", func(b *testing.B) { compareFrames(b, 200, "", `{"type":"ping"`+receipt) })
}

// compareFrames lets two clients send a frame after a number of messages. It reports the median of the rounds.
func compareFrames(b *testing.B, messages int, without, with string) {
	const perRound = 200
	r := sessiontest.New(b, "read.rate_max", "0")
	clients, frames := [2]*sessiontest.Raw{r.RawWS("user=0"), r.RawWS("user=1&reports=1&waited=0")}, [2]string{without, with}
	for _, c := range clients {
		_ = c.SetDeadline(time.Time{})
	}
	msg := r.Message(`"`+sessiontest.Pad(100)+`"`, slab.Meta{})
	defer r.Node.Messages.Release(msg)
	play := func(side int) (spent time.Duration) {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		slot := uint32(side + 1)
		for range perRound / messages {
			if frames[side] != "" {
				clients[side].Say(frames[side])
			}
			began := threadTime()
			for range messages {
				r.Node.Messages.Retain(msg, 1)
				r.Table.Item(&reactor.Item{H: r.Conns.Handle(slot), Msg: msg})
				r.Table.Turn()
			}
			if frames[side] != "" {
				r.Table.Ready(r.Conns.EventData(slot), unix.EPOLLIN)
				r.Table.Turn()
			}
			spent += threadTime() - began
		}
		return spent
	}
	var ratios []float64
	var total time.Duration
	for round := range b.N {
		var spent [2]time.Duration
		for _, side := range []int{round & 1, 1 - round&1} {
			r.Do(func() { spent[side] = play(side) })
			_ = clients[side].SetReadDeadline(time.Now().Add(time.Millisecond))
			_, _ = io.Copy(io.Discard, clients[side].Conn) // until the deadline
		}
		ratios, total = append(ratios, float64(spent[1])/float64(spent[0])), total+spent[0]
	}
	slices.Sort(ratios)
	b.ReportMetric(100*(ratios[len(ratios)/2]-1), "%more")
	b.ReportMetric(float64(total.Nanoseconds())/float64(b.N*perRound), "ns/message")
}

func threadTime() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t) // this clock always exists
	return time.Duration(t.Nano())
}
