//go:build integration

package node_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// BenchmarkNewestPage requests the newest 30 messages of a small and of a large room in turns.
func BenchmarkNewestPage(b *testing.B) {
	n := testnode.Start(b, func(c *testnode.Config) { withInbox(c); c.Knobs["inbox.messages_max"] = "100000" })
	sizes := []int{100_000, 100}
	for _, size := range sizes {
		line := fmt.Sprintf(`{"group":"room:%d","class":"stored","from":"ann","data":%q}`+"\n", size, strings.Repeat("x", 200))
		for range size / 100 {
			response, err := http.Post("http://"+n.PrivateAddr()+"/v1/publish", "", strings.NewReader(strings.Repeat(line, 100)))
			if err != nil || response.StatusCode != http.StatusOK {
				b.Fatal(response, err)
			}
			response.Body.Close()
		}
	}
	took := make([]time.Duration, len(sizes))
	for b.Loop() {
		for i, size := range sizes {
			began := time.Now()
			page, err := n.API.Page(b.Context(), pushdapi.Page{Group: fmt.Sprint("room:", size), N: 30})
			if err != nil || len(page.Messages) != 30 {
				b.Fatal(page, err)
			}
			took[i] += time.Since(began)
		}
	}
	for i, size := range sizes {
		b.ReportMetric(float64(took[i].Microseconds())/float64(b.N), fmt.Sprint("µs/room-of-", size))
	}
	b.ReportMetric(float64(took[0])/float64(took[1]), "large/small")
}
