//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// status runs pushctl status on the keeper and the admin sockets of all nodes.
func (f *fleet) status() (r health.Report) {
	n := f.nodes[0]
	out, err := f.command("--keeper", flagOf(n, "--keeper"), "--keeper-ca", flagOf(n, "--keeper-ca"), "--token-file", flagOf(n, "--keeper-token-file"), "status", "-o", "json").Output()
	if json.Unmarshal(out, &r) != nil {
		f.t.Errorf("pushctl status: %v\n%s", err, out)
	}
	return r
}

// BenchmarkFalseAlarms counts the problems that pushctl status reports of a healthy fleet under
// traffic, through an upgrade and a restart of all nodes. It needs a quiet machine. E2E_NEMESIS sets the time,
// such as 40s for a short run.
func BenchmarkFalseAlarms(b *testing.B) {
	underTraffic(b, false, func(c *crowd, _ *publisher) {
		f, lasts := c.fleet, testlan.RageFor(b, 10*time.Minute)
		// The start has sent stored messages until the new store took one, and refusals count for 20 s.
		testlan.Eventually(b, "the new fleet has no problem", func() bool { return len(f.status().Problems) == 0 })
		ctx, cancel := context.WithTimeout(b.Context(), lasts)
		defer cancel()
		var watching sync.WaitGroup
		looks, alarms, began := 0, 0, time.Now()
		watching.Go(func() {
			for ; ctx.Err() == nil; <-time.After(time.Second) {
				problems := f.status().Problems
				if looks++; len(problems) > 0 {
					alarms++
					b.Logf("after %s: %+v", time.Since(began).Round(time.Second), problems)
				}
			}
		})
		<-time.After(lasts / 4)
		// The commands may end with an error, because the long polls change nodes and so alter the nodes' counts.
		run := func(says string, args ...string) []byte {
			out, _ := f.command(args...).CombinedOutput()
			if strings.Count(string(out), says) != len(f.nodes) {
				b.Errorf("pushctl %v: %s", args, out)
			}
			return out
		}
		upgraded := run("now runs as process", "upgrade", "--all", "--soak", "0s")
		for _, n := range f.nodes { // so that the cleanup ends the new processes
			if found := regexp.MustCompile(n.id + `\b.*now runs as process (\d+)`).FindSubmatch(upgraded); found != nil {
				pid, _ := strconv.Atoi(string(found[1]))
				n.proc.Succeeded(pid)
			}
		}
		<-time.After(time.Until(began.Add(lasts / 2)))
		run("was back after", "restart", "--all", "--soak", "0s", "--rate", "1000/s")
		watching.Wait()
		for _, n := range f.nodes {
			if alarms > 0 {
				b.Log(n.proc.Tail(200))
			}
		}
		b.ReportMetric(float64(looks), "looks")
		b.ReportMetric(float64(alarms), "alarms")
		b.ReportMetric(0, "ns/op")
	})
}
