//go:build e2e && long

package e2e

import (
	"encoding/json"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// TestCountersThroughUpgradeAndScaleIn compares every counter of a node before and after each event. Prometheus
// takes any fall for a restart, and counts the remaining value again.
func TestCountersThroughUpgradeAndScaleIn(t *testing.T) {
	s := newSite(t, 1)
	s.awaitStore()
	node := s.members["gw-1"]
	client, err := http.Get("http://" + s.members["gw-2"].host + ":7400/connect?user=shop:ann")
	if err != nil {
		t.Fatal(err)
	}
	defer client.Body.Close()
	post := func(body string, times int) {
		for range times {
			resp, err := http.Post("http://"+node.api+"/v1/send", "application/json", strings.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
		}
	}
	// traffic wants each event counted once.
	traffic := func(when string) {
		before := s.scrape("gw-1")
		post(`{"user":"shop:ann","data":1}`, 200)
		post(`{"user":"shop:ann","class":"stored","data":1}`, 10)
		post(`{"data":1}`, 50)
		grown := func(series string) float64 { return s.scrape("gw-1")[series] - before[series] }
		eventually(t, "the links count "+when, func() bool { return grown("pushd_links_sent_total") >= 200 })
		for series, want := range map[string]float64{`pushd_requests_total{kind="publish"}`: 260, `pushd_requests_failed_total{kind="publish"}`: 50,
			`pushd_app_published_total{application="shop"}`: 210, "pushd_inbox_stored_total": 10} {
			if got := grown(series); got < want || got > want+10 { // the node's own checks publish too
				t.Errorf("%s: %s has grown by %v, want %v", when, series, got, want)
			}
		}
	}
	across := func(event string, do func()) {
		before := s.scrape("gw-1")
		do()
		after, checked := s.scrape("gw-1"), 0
		for series, was := range before {
			if now, ok := after[series]; ok && isCounter(series) {
				checked++
				if doubled := was >= 50 && now >= 2*was && strings.Contains(series, "publish"); now < was || doubled {
					t.Errorf("%s: %s went from %v to %v", event, series, was, now)
				}
			}
		}
		if checked < 200 {
			t.Errorf("%s: only %d counters", event, checked)
		}
		traffic("after " + event)
	}
	traffic("at first")
	across("an upgrade", func() {
		var steps []pushdapi.UpgradeStep
		out := run(t, filepath.Join(s.bin, "pushctl"), "--node", node.api, "-o", "json", "upgrade")
		if err := json.Unmarshal([]byte(out[max(0, strings.Index(out, "[")):]), &steps); err != nil || len(steps) != 1 || steps[0].PID == 0 {
			t.Fatal(out, err)
		}
		t.Cleanup(func() { _ = syscall.Kill(steps[0].PID, syscall.SIGKILL) }) // it may have exited
		eventually(t, "the successor has its links and its store", func() bool {
			page := s.scrape("gw-1")
			return page["pushd_upgrades_total"] == 1 && page["pushd_inbox_ready"] == 1 && page["pushd_partitions_owned"] > 0
		})
	})
	across("a scale-in", func() {
		leaving := s.members["gw-3"]
		if err := leaving.Cmd.Process.Signal(syscall.SIGTERM); err != nil || !leaving.EndsWithin(patience) {
			t.Fatal("gw-3 has not stopped", err)
		}
	})
}
