//go:build integration

package feed_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
)

// BenchmarkFleet counts the bytes and NATS messages that all nodes together exchange with the store
// for a stored message of 200 bytes and for a follow. The user is connected to one gateway.
func BenchmarkFleet(b *testing.B) {
	for _, nodes := range []int{6, 24} {
		f := &fleet{t: b, store: inboxtest.NewServer(b), nodes: []string{"f"}}
		for i := 1; i < nodes; i++ {
			f.nodes = append(f.nodes, fmt.Sprint("gateway", i))
		}
		all := []*member{f.open("f")}
		for _, node := range f.nodes[1:] {
			all = append(all, f.open(node).awaitFeed())
		}
		all[1].subscribe(false, "u")
		measure := func(name string, op func(i int)) {
			b.Run(fmt.Sprint(name, " on ", nodes, " nodes"), func(b *testing.B) {
				traffic := func() (bytes, frames float64) {
					for _, x := range all {
						s := x.Client.Conn.Stats()
						bytes, frames = bytes+float64(s.InBytes+s.OutBytes), frames+float64(s.InMsgs+s.OutMsgs)
					}
					return bytes, frames
				}
				bytes, frames := traffic()
				for i := 0; b.Loop(); i++ {
					op(i)
				}
				bytesAfter, framesAfter := traffic()
				b.ReportMetric((bytesAfter-bytes)/float64(b.N), "net-B/op")
				b.ReportMetric((framesAfter-frames)/float64(b.N), "frames/op")
			})
		}
		measure("message", func(i int) { f.send(all[2], false, "u", fmt.Sprintf("%8d%s", i, strings.Repeat(".", 192))) })
		measure("follow", func(i int) {
			if _, err := all[2].Follow(b.Context(), "u", []string{"g"}, i%2 == 0); err != nil || !all[2].Feed.Spread(b.Context(), "u") {
				b.Fatal("the change has not reached the user's gateway alone: ", err)
			}
		})
		for _, x := range all {
			x.Close()
		}
	}
}
