//go:build e2e

package e2e

import (
	"encoding/json"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// BenchmarkReportedLatency compares the p99 that a node reports with the p99 that its client measures,
// while the link loses all packets or the store stands still for 400 ms of every second.
func BenchmarkReportedLatency(b *testing.B) {
	run := func(name, class string, begin, end func(*fleet)) {
		b.Run(name, func(b *testing.B) {
			const messages, every = 400, 20 * time.Millisecond
			f, user, client := startForLatency(b)
			<-time.After(6 * time.Second) // the clocks are compared once more, after the busy start
			var work sync.WaitGroup
			work.Go(func() {
				for range messages {
					work.Go(func() {
						_, _ = f.nodes[0].api.Send(b.Context(), pushdapi.Send{User: user, Class: class, Data: strconv.AppendInt(nil, time.Now().UnixNano(), 10)})
					})
					<-time.After(every)
				}
			})
			var took []float64
			work.Go(func() {
				for len(took) < messages && client.lines.Scan() {
					var frame struct{ Data int64 }
					if json.Unmarshal(client.lines.Bytes(), &frame) == nil && frame.Data != 0 {
						took = append(took, time.Since(time.Unix(0, frame.Data)).Seconds())
					}
				}
			})
			for range messages * every / time.Second {
				begin(f)
				<-time.After(400 * time.Millisecond)
				end(f)
				<-time.After(600 * time.Millisecond)
			}
			defer time.AfterFunc(10*time.Second, func() { client.Close() }).Stop() // if a message was dropped
			work.Wait()
			slices.Sort(took)
			s, measured := f.nodes[1].stats(), took[len(took)*99/100]
			b.Logf("messages wait %s", s.Delay.Where())
			b.ReportMetric(measured*1e3, "client-p99-ms")
			b.ReportMetric(s.Latency.P99/measured, "reported/client")
			b.ReportMetric(0, "ns/op")
		})
	}
	run("link", "", func(f *fleet) { f.lan.Cut("n1", "n2") }, func(f *fleet) { f.lan.Join("n1", "n2") })
	run("store", "stored", func(f *fleet) { f.nodes[2].proc.Pause() }, func(f *fleet) { f.nodes[2].proc.Resume() })
}
