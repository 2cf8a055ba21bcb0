package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The files in the repository are what the program makes.
func TestCommitted(t *testing.T) {
	dir := t.TempDir()
	if err := write(dir); err != nil {
		t.Fatal(err)
	}
	for _, b := range boards() {
		want, err := os.ReadFile(filepath.Join(dir, b.File()))
		if err != nil {
			t.Fatal(err)
		}
		got, err := os.ReadFile(filepath.Join("..", b.File()))
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("dashboards/%s is not what the program makes (%v); run make gen", b.File(), err)
		}
		if !json.Valid(want) {
			t.Errorf("%s is not JSON", b.File())
		}
	}
}

// shown is what Grafana reads of a dashboard, as far as it is looked at here.
type shown struct {
	UID    string
	Panels []struct {
		Type, Title string
		GridPos     struct{ X, Y, W, H int }
		Targets     []struct {
			RefID, Expr string
			Datasource  struct{ Type, UID string }
		}
	}
	Annotations struct{ List []struct{ Expr string } }
	Templating  struct{ List []struct{ Definition string } }
}

func read(t *testing.T, b *board) (s shown) {
	t.Helper()
	text, err := b.JSON()
	if err == nil {
		err = json.Unmarshal(text, &s)
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestPanelsHaveTheirPlace(t *testing.T) {
	for _, b := range boards() {
		taken := map[[2]int]string{}
		for _, p := range read(t, b).Panels {
			g := p.GridPos
			if g.X < 0 || g.X+g.W > gridWidth || g.W <= 0 || g.H <= 0 {
				t.Errorf("%s: %q lies at %+v", b.name, p.Title, g)
			}
			for x := g.X; x < g.X+g.W; x++ {
				for y := g.Y; y < g.Y+g.H; y++ {
					if other := taken[[2]int{x, y}]; other != "" {
						t.Fatalf("%s: %q lies over %q", b.name, p.Title, other)
					}
					taken[[2]int{x, y}] = p.Title
				}
			}
			refs := map[string]bool{}
			for _, target := range p.Targets {
				if refs[target.RefID] || target.Datasource.Type != "prometheus" || target.Expr == "" {
					t.Errorf("%s: %q: target %+v", b.name, p.Title, target)
				}
				refs[target.RefID] = true
			}
			if len(refs) == 0 && p.Type != "row" {
				t.Errorf("%s: %q asks nothing", b.name, p.Title)
			}
		}
	}
}

// Every metric that a panel asks for is one that pushd, the keeper or pushctl export shows.
func TestMetricsExist(t *testing.T) {
	known := golden(t)
	for _, b := range boards() {
		var all []string
		dashboard := read(t, b)
		for _, p := range dashboard.Panels {
			for _, target := range p.Targets {
				all = append(all, target.Expr)
			}
		}
		for _, a := range dashboard.Annotations.List {
			all = append(all, a.Expr)
		}
		for _, v := range dashboard.Templating.List {
			all = append(all, v.Definition)
		}
		for _, expr := range all {
			if strings.Contains(expr, `le="`) {
				t.Errorf(`%s: write le=~"1|1.0" in %s, Prometheus 3 stores le="1" as le="1.0"`, b.name, expr)
			}
			if strings.Contains(expr, "$S") || strings.Contains(expr, "$s,") || strings.Contains(expr, "$G") || strings.Contains(expr, "$J") {
				t.Errorf("%s: %s has a selector that was not put in", b.name, expr)
			}
			for _, name := range metricNames(expr) {
				if !slices.Contains(known, name) {
					t.Errorf("%s: no program shows %s (in %s)", b.name, name, expr)
				}
			}
		}
	}
}

func metricNames(expr string) []string {
	expr = regexp.MustCompile(`"[^"]*"`).ReplaceAllString(expr, "") // the values of labels
	return regexp.MustCompile(`\b(?:pushd|pushctl|keeper|go|process)_[a-z0-9_]+`).FindAllString(expr, -1)
}

// golden are the names of the golden lists, without labels.
func golden(t *testing.T) (names []string) {
	t.Helper()
	for _, file := range []string{"../../pushd/api/admin/testdata/metrics.txt", "../../keeper/api/testdata/metrics.txt", "../../pushctl/outside/testdata/metrics.txt"} {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(b)) {
			name, _, _ := strings.Cut(strings.TrimSpace(line), "{")
			names = append(names, name)
		}
	}
	reference, err := os.ReadFile("../../docs/reference/metrics.md") // the golden node has no applications, and no assessment of its users
	if err != nil {
		t.Fatal(err)
	}
	return append(names, regexp.MustCompile(`\bpushd_(app|impact|locked_out|reported)_\w+`).FindAllString(string(reference), -1)...)
}

// With a scrape every 60 s, a window of a minute has one sample, and Grafana's default $__rate_interval is a minute.
func TestQueriesWorkAtSlowScrapes(t *testing.T) {
	files, _ := filepath.Glob("../*.json")
	short := regexp.MustCompile(`\[(\$__rate_interval|\$__interval|\d+s|[12]m)\]\)( or i(rate|delta)\()?`)
	found := 0
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range short.FindAllSubmatchIndex(text, -1) {
			found++
			if m[4] < 0 {
				t.Errorf("%s: no fallback for %s", file, text[max(0, m[0]-120):m[1]])
			}
		}
	}
	if found == 0 {
		t.Error("no dashboard has a rate")
	}
}
