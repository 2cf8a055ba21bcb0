package session_test

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
)

// BenchmarkLoginWithRevocations is a client that connects and leaves while other users have so many revocations.
func BenchmarkLoginWithRevocations(b *testing.B) {
	for _, n := range []int{0, 1_000_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			var before, after runtime.MemStats
			r := sessiontest.StartWith(b, false, func(s *conn.Shared) {
				runtime.GC()
				runtime.ReadMemStats(&before)
				for i := range n {
					if err := s.Router.Revocations.Give(new(revocation.Tokens(fmt.Sprint("revoked-", i))), 0); err != nil {
						b.Fatal(err)
					}
				}
				runtime.GC()
				runtime.ReadMemStats(&after)
			})
			for i := 0; b.Loop(); i++ {
				r.WS(fmt.Sprint("user=u", i)).Conn.Close()
			}
			if n > 0 {
				b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/float64(n), "B/revocation")
			}
		})
	}
}
