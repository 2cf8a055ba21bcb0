package session_test

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// BenchmarkReceipts compares the CPU time of a loop for a client with receipts and for one without, in alternating
// rounds. The client reads its messages one by one, and sends a frame after a number of them.
func BenchmarkReceipts(b *testing.B) {
	const perRound = 200
	const ack, receipt = `{"type":"ack","seq":1`, `,"handled":[25,1234,210]}`
	run := func(name string, messages int, without, with string) {
		b.Run(name, func(b *testing.B) {
			r := sessiontest.New(b, "read.rate_max", "0")
			clients := [2]*sessiontest.Client{r.WS("user=0"), r.WS("user=1&reports=1&waited=0")}
			r.Do(runtime.LockOSThread)
			defer r.Do(runtime.UnlockOSThread)
			var frames uint64
			threadTime := func() (t time.Duration) { // once the loop has read all frames
				for received := false; !received; {
					r.Do(func() {
						var spec unix.Timespec
						_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &spec) // this clock always exists
						t, received = time.Duration(spec.Nano()), r.Conns.Totals.Received == frames
					})
				}
				return t
			}
			var spent [2]time.Duration
			for round := range 2 * b.N {
				side := (round ^ round>>1) & 1 // each side goes first every other time
				began := threadTime()
				for i := range perRound {
					r.Send(fmt.Sprint(side), "1", slab.Meta{})
					clients[side].Read()
					if frame := [2]string{without, with}[side]; frame != "" && (i+1)%messages == 0 {
						clients[side].Say(frame)
						frames++
					}
				}
				if side == 1 && without == "" {
					clients[side].ExpectType("pong")
				}
				spent[side] += threadTime() - began
			}
			b.ReportMetric(100*(float64(spent[1])/float64(spent[0])-1), "%more")
			b.ReportMetric(float64(spent[0].Nanoseconds())/float64(b.N*perRound), "ns/message")
		})
	}
	run("ack for each message", 1, ack+"}", ack+receipt)
	run("ack for 25 messages", 25, ack+"}", ack+receipt)
	run("own frame for 200 messages", 200, "", `{"type":"ping"`+receipt)
}
