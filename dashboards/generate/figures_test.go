package main

import (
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

func TestNodesAndReasonsHaveDifferentColours(t *testing.T) {
	seen := 0
	for _, b := range boards() {
		for _, p := range b.panels {
			if p["type"] != "timeseries" {
				continue
			}
			targets := p["targets"].([]object)
			if len(targets) == 1 && !strings.Contains(targets[0]["legendFormat"].(string), "{{") {
				continue
			}
			seen++
			if colour := p["fieldConfig"].(object)["defaults"].(object)["color"].(object); colour["mode"] != "palette-classic" {
				t.Errorf("%s: %q has the colours %v", b.name, p["title"], colour)
			}
		}
	}
	if seen == 0 {
		t.Error("no panel has several lines")
	}
}
