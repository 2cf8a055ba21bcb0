package alerts

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/diagnosis/impact"
)

// An alert either selects the problem that a node reports, or repeats the rule's condition on
// metrics that earlier releases and keepers have too. Then it must use the rule's limit.
func TestAlertsAgreeWithTheHealthRules(t *testing.T) {
	conditions := map[string]string{
		"node_down":            `up{job="pushd"} == 0`,
		"crash_loop":           fmt.Sprintf("[%gm]) > %d\n", health.CrashWindow.Minutes(), health.CrashesMax),
		"all_drained":          "pushd_draining unless",
		"loop_silent":          "pushd_loops_silent > 0",
		"descriptors_low":      fmt.Sprintf("pushd_fds > %g *", health.UsedShareMax),
		"stalled":              fmt.Sprintf("rate(pushd_standstill_seconds_total[3m])) > %g\n", health.StallShareMax),
		"cpu_short":            fmt.Sprintf("))) > %g\n", health.SchedulerMax.Seconds()),
		"store_full":           `increase(pushd_inbox_missed_total{reason="disk"}[10m]) > 0`,
		"store_refusing":       "rate(pushd_inbox_refused_total[3m])) > 0",
		"link_down":            "pushd_links_silent > 0",
		"link_delays":          fmt.Sprintf(`le=~"%g|`, health.LatencyMax.Seconds()),
		"store_delays":         fmt.Sprintf(`le=~"%g|`, health.LatencyMax.Seconds()),
		"backend_failing":      "pushd_events_failing > 0",
		"certificate_refused":  "pushd_tls_files_failing > 0",
		"certificate_expiring": fmt.Sprintf("time() < %d * 86400", health.CertificateDays),
		"token_keys_failing":   "pushd_token_keys_failing > 0",
		"keepers_unreachable":  `up{job="keeper"} == 0`,
		"second_fleet":         "keeper_second_fleet == 1",
		"renewal_failing":      "keeper_acme_failing == 1",
		"no_leader":            "keeper_has_leader == 0",
		"keeper_disk_low":      "keeper_disk_free_bytes <",
		"keeper_down":          `keeper_members{state="failing"}`,
		"keeper_lost":          "pushd_keeper_connected == 0",
		"clock_skew":           fmt.Sprintf(") > %g\n", health.SkewMax.Seconds()),
		"settings_differ":      "pushd_settings_hash",
		"mixed_versions":       fmt.Sprintf("for: %gm\n", health.MixedMax.Minutes()),
		"knob_drift":           "pushd_knob_drift > 0",
		"tee_forgotten":        fmt.Sprintf("pushd_tap_started_timestamp_seconds > %g ", health.TeeMax.Seconds()),
		"recorder_paused":      "pushd_recorder_paused == 1",
	}
	alerts := rules(t)
	selector := regexp.MustCompile(`pushd_problem\{reason=~?"([a-z_|]+)"\}`)
	var exported []string
	for _, r := range health.Rules() {
		if r.OfNode() {
			exported = append(exported, r.Code)
		} else if r.Alert == "" {
			continue
		}
		text, want := alerts["Pushfleet"+r.Alert], conditions[r.Code]
		if r.OfImpact() {
			want = fmt.Sprintf("(pushd_impact_peak_ratio or pushd_impact_ratio) >= %g\n", impact.CriticalShare)
		}
		if r.Alert == "NodeNotReady" {
			want = "pushd_ready == 0"
		}
		m := selector.FindStringSubmatch(text)
		if !(want != "" && strings.Contains(text, want) || m != nil && slices.Contains(strings.Split(m[1], "|"), r.Code)) {
			t.Errorf("alert %s does not fire on %s", r.Alert, r.Code)
		}
		// If all keepers are down, their alerts cannot tell that from a single failure.
		if r.Severity == pushdapi.SeverityCritical && r.Code != "keepers_unreachable" && !strings.Contains(text, "severity: page") {
			t.Errorf("%s is critical, but alert %s does not page", r.Code, r.Alert)
		}
	}
	for name, text := range alerts {
		for _, m := range selector.FindAllStringSubmatch(text, -1) {
			for code := range strings.SplitSeq(m[1], "|") {
				if strings.Contains(text, "expr: "+m[0]) && strings.Contains(text, "severity: page") && slices.ContainsFunc(health.Rules(), func(r health.Rule) bool { return r.Code == code && r.OfImpact() }) {
					t.Errorf("%s pages for %s, however few users that affects", name, code)
				}
				if !slices.Contains(exported, code) {
					t.Errorf("%s: no node reports %s", name, code)
				}
			}
		}
	}
}
