//go:build integration

package node_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// BenchmarkErase erases users with five messages each, in a store of 200,000 messages of 1 KB. It reports the CPU time
// of the call, and of the wipe that all calls of ten minutes share. Run it with -benchtime 5x.
func BenchmarkErase(b *testing.B) {
	const users, perCall = 40_000, 1000
	n := testnode.Start(b, func(c *testnode.Config) { withInbox(c); patientWithTheStore(c) })
	names := func(first, count int) (all []string) {
		for i := range count {
			all = append(all, fmt.Sprint("u", (first+i)%users))
		}
		return all
	}
	for first := 0; first < 5*users; first += perCall {
		m := pushdapi.Send{Users: names(first, perCall), Class: "stored", Data: fmt.Appendf(nil, "%q", strings.Repeat("x", 1000))}
		if got, err := n.API.Send(b.Context(), m); err != nil || got.Stored != perCall {
			b.Fatal(got, err)
		}
	}
	next := 0
	for _, count := range []int{1, pushdapi.EraseMax} {
		b.Run(fmt.Sprint(count, " users"), func(b *testing.B) {
			var calls, wipes float64
			for b.Loop() {
				began := cpu()
				if got, err := n.API.Erase(b.Context(), names(next, count)...); err != nil || !got.Complete {
					b.Fatal(got, err)
				}
				erased := cpu()
				wipe(b, n)
				calls, wipes, next = calls+(erased-began).Seconds(), wipes+(cpu()-erased).Seconds(), next+count
			}
			b.ReportMetric(calls/float64(b.N), "call-cpu-s")
			b.ReportMetric(wipes/float64(b.N), "wipe-cpu-s")
		})
	}
}
