//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// mixedTraffic starts a production node with 40 users that stay, and 10 that are away half of the time. The users
// of each kind share a group, and those that stay have two more. Every 5 s, one user gets a burst.
func mixedTraffic(t *testing.T) *node {
	t.Helper()
	n := production(t, nodeOptions{})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	t.Cleanup(func() {
		cancel()
		running.Wait()
	})
	for i := range 40 {
		running.Go(func() { n.visit(ctx, fmt.Sprintf("user=u-%d&subscribe=a&subscribe=b&subscribe=c", i), time.Hour) })
	}
	eventually(t, "the clients are connected", func() bool { return n.stats(t).Connections.Total >= 40 })
	for i := range 10 {
		stay := time.Second + time.Duration(i)*100*time.Millisecond
		running.Go(func() { n.visit(ctx, fmt.Sprintf("user=away-%d&subscribe=away", i), stay) })
	}
	n.tell(t, 100, tells{"u-", 40, 40}, tells{"away-", 10, 30})
	running.Go(func() { n.publishRounds(ctx) })
	return n
}

// visit keeps a resuming client online for some time and offline for as long, until ctx ends.
func (n *node) visit(ctx context.Context, query string, stay time.Duration) {
	for ctx.Err() == nil {
		c, err := net.Dial("tcp", n.client.String())
		if err != nil {
			return
		}
		stop := context.AfterFunc(ctx, func() { c.Close() })
		fmt.Fprintf(c, "GET /connect?resume=1&%s HTTP/1.1\r\nHost: x\r\n\r\n", query)
		_ = c.SetReadDeadline(time.Now().Add(stay))
		_, _ = io.Copy(io.Discard, c)
		stop()
		c.Close()
		select {
		case <-ctx.Done():
		case <-time.After(stay):
		}
	}
}

// publishRounds sends the group messages and bursts of mixedTraffic.
func (n *node) publishRounds(ctx context.Context) {
	p := n.API.Publish(ctx, false, nil)
	tick := time.NewTicker(250 * time.Millisecond)
	defer tick.Stop()
	data := json.RawMessage(`"` + strings.Repeat("x", 100) + `"`)
	for round := 0; p.Flush() == nil; round++ { // reports the errors of Send too
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		_ = p.Send(&pushdapi.Send{Group: []string{"a", "b", "c"}[round%3], Data: data})
		_ = p.Send(&pushdapi.Send{Group: "away", Data: data})
		if round%20 == 0 {
			for range 300 {
				_ = p.Send(&pushdapi.Send{User: "u-0", Data: data})
			}
		}
	}
}

// trySetting starts an experiment on temporary shadows, with traffic of its own.
func trySetting(t *testing.T, setting string, limit time.Duration) *command {
	t.Helper()
	return begin(t, "tee", "run", "--from", mixedTraffic(t).admin, "--set", setting, "--for", limit.String(), "--report", "none", "-o", "json",
		"--allow", "cpu", "--allow", "p99", "--allow", "drops", "--allow", "driver")
}

// report waits for an experiment, and returns its report and exit status.
func (c *command) report(t *testing.T, limit time.Duration) (r report, code int) {
	t.Helper()
	code = c.wait(t, limit+patience)
	if err := json.Unmarshal([]byte(c.out.String()), &r); err != nil || len(r.Trials) == 0 {
		t.Fatalf("exit %d, %v in\n%s%s", code, err, c.out.String(), c.err.String())
	}
	return r, code
}

// No queue drops a message in most of these experiments, and the remaining messages are faster.
func TestTeeReportsWhatClientsLose(t *testing.T) {
	t.Parallel()
	causes := map[string]string{
		"conn.groups_max=2":           "subscriptions are refused",
		"replay.ttl=0s":               "not replayed",
		"replay.group_messages_max=0": "not replayed",
		"queue.messages_max=1":        "queues overflow",
		"broadcast.rate_max=1":        "still wait for",
		"conns.max=1":                 "connections are refused",
	}
	running := map[string]*command{}
	for setting := range causes {
		running[setting] = trySetting(t, setting, time.Minute)
	}
	for setting, c := range running {
		r, code := c.report(t, time.Minute)
		t.Logf("%s: %s after %.0f s: %s", setting, r.Result, r.End.Sub(r.Begin).Seconds(), r.Why)
		if code != 1 || r.effect(t, "received").Result != "worse" || r.Trials[0].Verdict.TradeOff || r.Rollout != "" ||
			!strings.Contains(r.Why, "% of their messages") || !strings.Contains(r.Why, causes[setting]) {
			t.Errorf("%s: exit %d, roll out %q, stopped %+v, received %+v", setting, code, r.Rollout, r.Stopped, r.effect(t, "received"))
		}
	}
}
