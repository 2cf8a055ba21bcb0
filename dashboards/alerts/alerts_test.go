// Package alerts holds the rules for Prometheus and vmalert, and their tests.
package alerts

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// read returns a file of this folder.
func read(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// rules are the alerts by name, each with its text.
func rules(t *testing.T) map[string]string {
	t.Helper()
	out := map[string]string{}
	for _, text := range strings.Split(read(t, "pushfleet.yml"), "- alert: ")[1:] {
		name, rest, _ := strings.Cut(text, "\n")
		out[name] = rest
	}
	if len(out) < 20 {
		t.Fatalf("only %d alerts found; has the file's form changed?", len(out))
	}
	return out
}

func TestEveryAlertSaysWhatToDo(t *testing.T) {
	for name, text := range rules(t) {
		if !regexp.MustCompile(`(?m)^ +runbook: "pushctl \w+`).MatchString(text) {
			t.Errorf("%s names no pushctl command to begin with", name)
		}
		if !regexp.MustCompile(`severity: (page|ticket)\b`).MatchString(text) || !strings.Contains(text, "summary: ") {
			t.Errorf("%s lacks severity or summary", name)
		}
	}
}

// Each alert links to the section of the runbook that has its entry, and each entry has an alert.
func TestEveryAlertLeadsToItsRunbookEntry(t *testing.T) {
	anchors := map[string]string{}
	for _, section := range strings.Split(read(t, "../../docs/runbook.md"), "\n## ")[1:] {
		title, _, _ := strings.Cut(section, "\n")
		for _, row := range regexp.MustCompile("(?m)^\\| (`[A-Z][^|]*) \\|").FindAllStringSubmatch(section, -1) {
			for name := range strings.SplitSeq(row[1], ", ") {
				anchors["Pushfleet"+strings.Trim(name, "`")] = strings.ReplaceAll(strings.ToLower(title), " ", "-")
			}
		}
	}
	for name, text := range rules(t) {
		if anchors[name] == "" || !strings.Contains(text, `runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#`+anchors[name]+`"`) {
			t.Errorf("%s has no entry in docs/runbook.md, or no runbook_url that leads to its section %q", name, anchors[name])
		}
		delete(anchors, name)
	}
	for name := range anchors {
		t.Errorf("docs/runbook.md has an entry for %s, which is no alert", name)
	}
}

// Each alert is tested twice: it fires when it should, and is silent when the
// figures come near to it.
func TestEveryAlertIsTested(t *testing.T) {
	files, err := filepath.Glob("*_test.yml")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	var all strings.Builder
	for _, f := range files {
		all.WriteString(read(t, f))
	}
	for name := range rules(t) {
		for _, want := range []string{" fires", " is silent"} {
			if !strings.Contains(all.String(), "- name: "+name+want+"\n") {
				t.Errorf("no test says that %s%s", name, want)
			}
		}
	}
}

// Every metric is one that pushd, the keeper or the scrape itself shows.
func TestMetricsExist(t *testing.T) {
	known := map[string]bool{"keeper_acme_failing": true, "pushd_impact_peak_ratio": true, "keeper_second_fleet": true, "pushd_api_messages_total": true, "pushd_impact_ratio": true} // only with a domain, a restore, a publish or an incident

	known["keeper_gateway_token_expires_timestamp_seconds"] = true // only with gateways
	for _, file := range []string{"../../pushd/api/admin/testdata/metrics.txt", "../../keeper/api/testdata/metrics.txt"} {
		for line := range strings.Lines(read(t, file)) {
			name, _, _ := strings.Cut(strings.TrimSpace(line), "{")
			known[name] = true
		}
	}
	names := regexp.MustCompile(`\b(?:pushd|keeper|go|process)_[a-z0-9_]+`)
	for alert, text := range rules(t) {
		expr, _, _ := strings.Cut(text, "annotations:")
		for _, name := range names.FindAllString(expr, -1) {
			if !known[name] {
				t.Errorf("%s: no program shows %s", alert, name)
			}
		}
	}
}

// A bound that only one of the two forms has finds nothing with the other.
func TestBoundsInBothForms(t *testing.T) {
	for alert, text := range rules(t) {
		if regexp.MustCompile(`\ble="`).MatchString(text) {
			t.Errorf(`%s: write le=~"1|1.0", Prometheus 3 stores le="1" as le="1.0"`, alert)
		}
	}
}

// Without the label "group", one fleet could hide the problem of another, and an alert would not name its fleet.
func TestEveryAlertKeepsFleetsApart(t *testing.T) {
	lists := regexp.MustCompile(`\b(?:by|on) \([^)]*\)|\b(?:sum|min|max|avg|count) ?\(`)
	for alert, text := range rules(t) {
		expr, _, _ := strings.Cut(text, "annotations:")
		for _, list := range lists.FindAllString(expr, -1) {
			if !strings.Contains(list, "group") {
				t.Errorf("%s: %s mixes the groups", alert, list)
			}
		}
	}
}
