package main

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

func (t test) isIn(place string) bool {
	return place == "." || strings.HasPrefix(t.file+"/", path.Clean(place)+"/")
}

// selectTests returns the tests of a tier in the given paths. A path without such tests is an error, so that a
// renamed file cannot drop out of a job unnoticed.
func selectTests(tests []test, tier string, paths []string) ([]test, error) {
	var included, excluded []string
	for _, p := range paths {
		if place, ok := strings.CutPrefix(p, "-"); ok {
			excluded = append(excluded, place)
		} else {
			included = append(included, p)
		}
	}
	if len(included) == 0 {
		included = []string{"."}
	}
	tests = slices.DeleteFunc(tests, func(t test) bool {
		return t.build.tier != tier || !slices.ContainsFunc(included, t.isIn) || slices.ContainsFunc(excluded, t.isIn)
	})
	for _, place := range included {
		if !slices.ContainsFunc(tests, func(t test) bool { return t.isIn(place) }) {
			return nil, fmt.Errorf("%q has no tests of the tier %q", place, tier)
		}
	}
	return tests, nil
}

// packages returns the packages with the most tests first, so that the small ones fill the end of a run.
func packages(tests []test) []string {
	counts := map[string]int{}
	for _, t := range tests {
		counts["./"+path.Dir(t.file)]++
	}
	names := slices.Sorted(maps.Keys(counts))
	slices.SortStableFunc(names, func(a, b string) int { return counts[b] - counts[a] })
	return names
}

// arguments names the tests with -run, because a build also includes the tests of lower tiers.
func arguments(tests []test) []string {
	var lines []string
	for _, b := range builds {
		var own []test
		var names []string
		for _, t := range tests {
			if t.build == b {
				own = append(own, t)
				names = append(names, t.name)
			}
		}
		if len(own) > 0 {
			lines = append(lines, fmt.Sprintf("-race=%t -tags=%s -run=^(%s)$ %s", b.race, b.tags, strings.Join(names, "|"), strings.Join(packages(own), " ")))
		}
	}
	return lines
}
