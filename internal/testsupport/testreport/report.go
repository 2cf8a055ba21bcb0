package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
)

// report has one result for each test. A test may have run several times: a failure always counts,
// and a skip counts only if the test never passed.
type report struct {
	results map[string]result // by package and test
	allowed []string          // patterns of the keys that may be skipped
}

var weight = map[string]int{"skip": 1, "pass": 2, "fail": 3}

// newReport reads results as JSON lines, and the allowed skips as lines of "PACKAGE TEST" with # comments.
func newReport(results []byte, allowed string) (*report, error) {
	r := &report{results: map[string]result{}}
	for line := range bytes.Lines(results) {
		var one result
		if err := json.Unmarshal(line, &one); err != nil {
			return nil, fmt.Errorf("read results: %w", err)
		}
		if key := strings.TrimSpace(one.Package + " " + one.Test); weight[one.Action] >= weight[r.results[key].Action] {
			r.results[key] = one
		}
	}
	for line := range strings.Lines(allowed) {
		if words := strings.Fields(line); len(words) > 0 && words[0][0] != '#' {
			r.allowed = append(r.allowed, strings.Join(words, " "))
		}
	}
	return r, nil
}

// keys lists the tests that have ended with an action.
func (r *report) keys(action string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r.results)), func(key string) bool { return r.results[key].Action != action })
}

func (r *report) allows(key string) bool {
	return slices.ContainsFunc(r.allowed, func(pattern string) bool {
		ok, _ := path.Match(pattern, key) // a malformed pattern allows nothing
		return ok
	})
}

// undecided prints each package that has skipped tests which are not allowed, and a pattern of those tests for -run.
func (r *report) undecided(w io.Writer) {
	tests := map[string][]string{}
	for _, key := range r.keys("skip") {
		if one := r.results[key]; one.Test != "" && !r.allows(key) {
			top, _, _ := strings.Cut(one.Test, "/") // subtests may depend on the ones before them
			tests[one.Package] = append(tests[one.Package], top)
		}
	}
	for _, pkg := range slices.Sorted(maps.Keys(tests)) {
		fmt.Fprintf(w, "%s ^(%s)$\n", pkg, strings.Join(slices.Compact(tests[pkg]), "|"))
	}
}

// summary lists skips and failures. If strict, a skip that is not allowed is a failure.
func (r *report) summary(w io.Writer, strict bool) error {
	skipped, failed := r.keys("skip"), r.keys("fail")
	r.printSkips(w, skipped)
	unlisted := 0
	for _, key := range skipped {
		if strict && !r.allows(key) {
			fmt.Fprintf(w, "SKIPPED, and not allowed in CI: %s\n\t%s\n", key, r.results[key].Reason)
			unlisted++
		}
	}
	for _, key := range failed {
		fmt.Fprintf(w, "FAILED: %s\n%s", key, r.results[key].Reason)
	}
	passed := len(r.keys("pass"))
	fmt.Fprintf(w, "%d passed, %d failed, %d skipped\n", passed, len(failed), len(skipped))
	switch {
	case len(failed) > 0:
		return errors.New("tests have failed")
	case passed == 0:
		return errors.New("no test has passed")
	case unlisted > 0:
		return errors.New("tests were skipped: give the machine what they need, or list them with a reason in .ci/skips")
	}
	return nil
}

// printSkips prints one line for each reason, with the first test as an example.
func (r *report) printSkips(w io.Writer, skipped []string) {
	byReason := map[string][]string{}
	for _, key := range skipped {
		reason := messageStart.ReplaceAllString(r.results[key].Reason, "")
		byReason[reason] = append(byReason[reason], key)
	}
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		keys := byReason[reason]
		examples := keys[0]
		if len(keys) > 1 {
			examples += ", ..."
		}
		fmt.Fprintf(w, "%d skipped: %s (%s)\n", len(keys), reason, examples)
	}
}
