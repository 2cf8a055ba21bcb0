//go:build e2e

package e2e

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
)

// BenchmarkUpgradeGroups measures upgrades of a node with 1,000 clients and many groups, each of which has a
// log and a last value. It reports the medians of the node's pause and of each upgrade's slowest publish.
func BenchmarkUpgradeGroups(b *testing.B) {
	for _, nodes := range []int{1, 2} {
		for _, groups := range []int{0, 50_000, 500_000} {
			b.Run(fmt.Sprintf("nodes=%d/groups=%d", nodes, groups), func(b *testing.B) {
				p := startNodesForGroups(b, nodes)
				connect(b, p, 1000)
				fillGroups(b, p, groups)
				var pauses, delays []int64
				for b.Loop() {
					stop := timePublishes(b, p, max(1, groups))
					pauses = append(pauses, int64(p.upgradeAndWait().SilenceSeconds*1e9))
					delays = append(delays, int64(stop()))
				}
				b.ReportMetric(float64(median(pauses))/1e6, "pause-ms")
				b.ReportMetric(float64(median(delays))/1e6, "slowest-publish-ms")
			})
		}
	}
}

// startNodesForGroups starts nodes whose limits allow all groups of the benchmark, and returns the first.
func startNodesForGroups(b *testing.B, nodes int) *process {
	flags := []string{"--knob", "groups.max=1000000", "--knob", "retain.bytes_max=1GiB", "--knob", "replay.group_bytes_max=1GiB", "--knob", "replay.ttl=1h"}
	if nodes == 1 {
		return startPushd(b, flags...)
	}
	flags = append(flags, "--keeper", testkeeper.Start(b, 1, nil).Addresses()[0], "--fleet", "127.0.0.1:0")
	p := startPushd(b, flags...)
	connect(b, startPushd(b, append(flags, "--node-name", "other")...), 1)
	eventually(b, "the nodes are linked", func() bool {
		r, err := p.API.Send(b.Context(), pushdapi.Send{User: "u-0", Data: []byte("1")})
		return err == nil && r.Delivered == 1
	})
	return p
}

func lastValue(group int) pushdapi.Send {
	return pushdapi.Send{Group: fmt.Sprint("g", group), Data: fmt.Appendf(nil, `"%0100d"`, group), Retain: true}
}

// fillGroups gives each group a member, which leaves again, and a message.
func fillGroups(b *testing.B, p *process, groups int) {
	const perClient = 50
	var all errgroup.Group
	all.SetLimit(8)
	for first := 0; first < groups; first += perClient {
		all.Go(func() error { return fillGroupRange(b.Context(), p, first, perClient) })
	}
	if err := all.Wait(); err != nil {
		b.Fatal(err)
	}
}

func fillGroupRange(ctx context.Context, p *process, first, count int) error {
	url := fmt.Sprintf("http://%s/connect?user=filler", p.client[0])
	for i := range count {
		url += "&subscribe=" + lastValue(first+i).Group
	}
	response, err := (&http.Client{Timeout: patience}).Get(url)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	frames := bufio.NewScanner(response.Body)
	for logs := 0; logs < count; logs += strings.Count(frames.Text(), `"gpos"`) {
		if !frames.Scan() {
			return fmt.Errorf("only %d of %d groups have a log: %s, %v", logs, count, response.Status, frames.Err())
		}
	}
	for i := range count {
		if _, err := p.API.Send(ctx, lastValue(first+i)); err != nil {
			return err
		}
	}
	return nil
}

// timePublishes changes 500 groups per second until stop, which returns the time of the slowest publish.
func timePublishes(b *testing.B, p *process, groups int) (stop func() time.Duration) {
	ctx, cancel := context.WithCancel(b.Context())
	result := make(chan time.Duration, 1)
	go func() { // ends with ctx
		var slowest time.Duration
		tick := time.Tick(2 * time.Millisecond)
		for i := 0; ctx.Err() == nil; i++ {
			<-tick
			begin := time.Now()
			if _, err := p.API.Send(ctx, lastValue(i%groups)); err != nil && ctx.Err() == nil {
				b.Error(err)
			}
			slowest = max(slowest, time.Since(begin))
		}
		result <- slowest
	}()
	return func() time.Duration {
		cancel()
		return <-result
	}
}
