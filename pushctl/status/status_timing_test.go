//go:build integration

package status

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/app/apptest"
)

// BenchmarkStatus runs pushctl status on a fleet of fake nodes, each with a listener of its own. A node
// answers with the stats of a real node with a store, and a busy link to every other node. The answers
// are encoded in advance, because real nodes do that on their own machines.
func BenchmarkStatus(b *testing.B) {
	model := testnode.Start(b, func(c *testnode.Config) { c.Fleet.Inbox = 1 })
	model.Eventually("the store is open", func(s *pushdapi.Stats) bool { return s.Inbox != nil && s.Inbox.Ready })
	stats := *model.Stats()
	model.Stop()
	for _, size := range []int{100, 300} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			var nodes []keeperapi.NodeInfo
			total := 0
			for i := range size {
				s := stats
				s.Node, s.At, s.Problems, s.Links = fmt.Sprint("gw-", i), time.Now(), nil, busyLinks(i, size)
				answer, err := json.Marshal(&s)
				if err != nil {
					b.Fatal(err)
				}
				node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(answer) }))
				defer node.Close()
				nodes, total = append(nodes, keeperapi.NodeInfo{Node: keeperapi.Node{ID: s.Node, Address: node.URL}, Connected: true}), total+len(answer)
			}
			keeper := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/v1/status" {
					apptest.Answer(w, keeperapi.Status{ID: "k1", LeaderID: "k1", NowMS: keeperapi.TimeOf(stats.At)})
				} else {
					apptest.Answer(w, nodes)
				}
			}))
			defer keeper.Close()
			home := b.TempDir()
			for b.Loop() {
				// The answers have old times, so clock skew is the one problem that may be found.
				r, exit := runStatus(b, home, "--keeper", keeper.Listener.Addr().String(), "--timeout", "1m")
				if r.Nodes != size || len(r.Unseen) > 0 || exit != app.ExitFine && r.Problems[0].Code != "clock_skew" {
					b.Fatalf("exit %d: %+v", exit, r)
				}
			}
			b.ReportMetric(float64(total/size), "B/answer")
		})
	}
}

func busyLinks(node, size int) (links []pushdapi.Link) {
	r := rand.New(rand.NewPCG(1, uint64(node)))
	rates := func() pushdapi.Windows {
		return pushdapi.Windows{S1: 100 * r.Float64(), S10: 100 * r.Float64(), S100: 100 * r.Float64()}
	}
	for i := range size {
		if i != node {
			links = append(links, pushdapi.Link{Node: fmt.Sprint("gw-", i), Queued: 2, Bytes: 600, WaitSeconds: r.Float64() / 1000,
				In: rates(), Out: rates(), Level: rates(), Peak: rates(), Sent: r.Uint64N(1e9), Received: r.Uint64N(1e9)})
		}
	}
	return links
}
