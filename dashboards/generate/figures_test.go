package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestOnlyTheTeeDashboardSelectsShadows(t *testing.T) {
	var without []string
	for _, b := range boards() {
		variables := read(t, b).Templating.List
		if strings.Contains(variables[len(variables)-1].Definition, "unless on (job, instance) last_over_time(pushd_shadow") {
			without = append(without, b.name)
		}
	}
	slices.Sort(without)
	if want := []string{"apps", "fleet", "links", "node", "queues", "runtime", "store"}; !slices.Equal(without, want) {
		t.Errorf("%v leave shadows out, want %v", without, want)
	}
}

func TestNoProblemIsDrawnInGreen(t *testing.T) {
	problem := regexp.MustCompile(`(?i)affected|unserved|problem|dropped|lost|refused|failed|failures|down\b|drift|stalls|delayed|retransmitted`)
	seen := 0
	for _, b := range boards() {
		for _, p := range b.panels {
			if title, _ := p["title"].(string); p["type"] == "timeseries" && problem.MatchString(title) {
				seen++
				// The first colour of the default palette is green.
				if colour := p["fieldConfig"].(object)["defaults"].(object)["color"].(object); colour["mode"] != "shades" {
					t.Errorf("%s: %q has the colours %v", b.name, title, colour)
				}
			}
		}
	}
	if seen == 0 {
		t.Error("no panel shows a problem")
	}
}
