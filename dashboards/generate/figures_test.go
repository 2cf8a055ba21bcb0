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

func TestGCShareIsLimited(t *testing.T) {
	seen := 0
	for _, b := range boards() {
		for _, p := range read(t, b).Panels {
			for _, target := range p.Targets {
				if !strings.Contains(target.Expr, "go_gc_cpu_seconds_total") {
					continue
				}
				seen++
				if !strings.Contains(target.Expr, "clamp_max((rate(go_gc_cpu_seconds_total") {
					t.Errorf("%s: %q can exceed 100 %%: %s", b.name, p.Title, target.Expr)
				}
			}
		}
	}
	if seen == 0 {
		t.Error("no panel shows the CPU of garbage collection")
	}
}
