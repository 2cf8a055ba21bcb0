package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
)

const modulePrefix = "github.com/pushfleet/pushfleet/"

// event is a line of "go test -json".
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
}

// result is the outcome of a test, or of a package if Test is empty.
type result struct {
	Package, Test string
	Action        string // pass, fail or skip
	Reason        string `json:",omitempty"` // of a skip or failure
	Seconds       float64
}

// watch prints a line for each package and the output of each failure, and writes the results as JSON lines.
// It copies all output of the tests to log.
func watch(in io.Reader, screen, log, results io.Writer) error {
	output := map[string]map[string][]string{} // of running tests, by package and test
	ranTests := map[string]bool{}
	for lines := bufio.NewReader(in); ; {
		line, err := lines.ReadBytes('\n')
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		var e event
		if json.Unmarshal(line, &e) != nil {
			e = event{Action: "build-output", Output: string(line)}
		}
		pkg := strings.TrimPrefix(e.Package, modulePrefix)
		switch e.Action {
		case "build-output":
			fmt.Fprint(screen, e.Output)
		case "output":
			if output[pkg] == nil {
				output[pkg] = map[string][]string{}
			}
			if !strings.HasPrefix(e.Output, "=== ") {
				fmt.Fprint(log, e.Output)
				output[pkg][e.Test] = append(output[pkg][e.Test], e.Output)
			}
		case "pass", "fail", "skip":
			r := result{Package: pkg, Test: e.Test, Action: e.Action, Seconds: e.Elapsed}
			if e.Test == "" && e.Action == "skip" {
				continue // the package has no tests
			}
			if e.Test == "" && e.Action == "pass" && !ranTests[pkg] {
				r.Action = "skip" // by its TestMain
			}
			ranTests[pkg] = true
			show(screen, &r, output[pkg])
			if err := json.NewEncoder(results).Encode(r); err != nil {
				return err
			}
		}
	}
}

// show prints what a result calls for, notes the reason of a skip or failure, and forgets the test's output.
func show(screen io.Writer, r *result, output map[string][]string) {
	switch {
	case r.Action == "skip":
		r.Reason = skipReason(output[r.Test])
	case r.Action == "fail" && r.Test == "":
		// After a panic or a timeout, the tests that were running have no result of their own.
		for _, test := range slices.Sorted(maps.Keys(output)) {
			fmt.Fprint(screen, strings.Join(output[test], ""))
		}
	case r.Action == "fail":
		r.Reason = lastMessages(output[r.Test])
		fmt.Fprint(screen, strings.Join(output[r.Test], ""))
	case slices.Contains(output[r.Test], "WARNING: DATA RACE\n"): // among parallel tests, another test fails for it
		fmt.Fprint(screen, strings.Join(output[r.Test], ""))
	case r.Test == "" && strings.Contains(strings.Join(output[""], ""), "(cached)"):
		fmt.Fprintf(screen, "ok  \t%s\t(cached)\n", r.Package)
	case r.Test == "":
		fmt.Fprintf(screen, "ok  \t%s\t%.1fs\n", r.Package, r.Seconds)
	}
	delete(output, r.Test)
}

// skipReason finds the first line of the last message in a skipped test's output.
func skipReason(output []string) string {
	for _, line := range slices.Backward(output) {
		if strings.Contains(line, ".go:") || strings.Contains(line, "skipped") {
			return strings.TrimSpace(line)
		}
	}
	return "no test ran"
}

// lastMessages returns the first and last lines of each of a test's last messages. The summary repeats them, because
// the full output may be far up in a long log.
func lastMessages(output []string) string {
	const count, perEnd, length = 24, 4, 500
	var messages [][]string
	open := false
	for _, line := range output {
		if messageStart.MatchString(line) {
			messages, open = append(messages, nil), true
		}
		open = open && !strings.Contains(line, "--- ") // the heading of a process's log, or the test's result
		if line = strings.TrimSpace(line); open && line != "" {
			messages[len(messages)-1] = append(messages[len(messages)-1], fmt.Sprintf("\t%.*s\n", length, line))
		}
	}
	var lines []string
	for _, m := range messages {
		if len(m) > 2*perEnd {
			m = slices.Replace(m, perEnd, len(m)-perEnd, "\t...\n")
		}
		lines = append(lines, m...)
	}
	return strings.Join(lines[max(0, len(lines)-count):], "")
}

var messageStart = regexp.MustCompile(`^ *\w+\.go:\d+: `)
