//go:build integration

package alerts

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestAlertsFireAtEveryScrapeInterval(t *testing.T) {
	tool, err := exec.LookPath("promtool")
	if err != nil {
		t.Skip("promtool is not installed (Debian: apt install prometheus)")
	}
	dir, all := t.TempDir(), rules(t)
	var files []string
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	type object = map[string]any
	// Each series is the start of a selector, with its value at a second. The alert is checked after 20 minutes.
	type series = map[string]func(second int) int
	f := func(alert string, firing int, input series) {
		rule, _, _ := strings.Cut(all[alert], "\n  - name: ")
		var tests []object
		for _, interval := range []int{15, 30, 45, 60} {
			var samples []object
			for selector, at := range input {
				var values []string
				for second := 0; second <= 1200; second += interval {
					values = append(values, fmt.Sprint(at(second)))
				}
				samples = append(samples, object{"series": selector + `job="pushd",instance="gw-1"}`, "values": strings.Join(values, " ")})
			}
			// The extra milliseconds keep the scrapes out of step with the evaluations.
			tests = append(tests, object{"name": fmt.Sprint(alert, " at ", interval), "interval": fmt.Sprintf("%ds11ms", interval), "input_series": samples,
				"promql_expr_test": []object{{"expr": `count(ALERTS{alertstate="firing"}) or vector(0)`, "eval_time": "20m",
					"exp_samples": []object{{"labels": "{}", "value": firing}}}}})
		}
		ruleFile := write(alert+".yml", "groups:\n  - name: test\n    rules:\n      - alert: "+alert+"\n"+rule)
		text, _ := json.Marshal(object{"rule_files": []string{ruleFile}, "evaluation_interval": "1m", "tests": tests})
		files = append(files, write(fmt.Sprint(len(files), "_test.yml"), string(text)))
	}
	rising := func(rate int) func(int) int { return func(second int) int { return rate * second } }
	once := func(at int) func(int) int { return func(second int) int { return min(1, second/at) } }
	f("PushfleetInboxRefuses", 1, series{"pushd_inbox_refused_total{": rising(5)})
	f("PushfleetInboxRefuses", 0, series{"pushd_inbox_refused_total{": once(1021)})
	f("PushfleetStandstill", 1, series{"pushd_standstill_seconds_total{": rising(1)})
	f("PushfleetReconnectStorm", 1, series{"pushd_accepted_total{": rising(200), "pushd_connections{": func(int) int { return 1000 }})
	f("PushfleetDrops", 1, series{`pushd_dropped_total{reason="memory",`: rising(5)})
	f("PushfleetSlowCloses", 1, series{`pushd_closed_total{reason="slow",`: rising(5)})
	f("PushfleetTapDropping", 1, series{"pushd_tap_dropped_total{": rising(5)})
	f("PushfleetListenOverflows", 1, series{"pushd_listen_overflows_total{": once(1080)})
	f("PushfleetKeeperDiskSlow", 1, series{"keeper_log_append_seconds_total{": rising(1), "keeper_log_appends_total{": rising(2)})
	f("PushfleetPublisherStopped", 1, series{"pushd_api_messages_total{": func(second int) int { return 10 * min(second, 900) }})
	if out, err := exec.Command(tool, append([]string{"test", "rules"}, files...)...).CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%s", err, out)
	}
}
