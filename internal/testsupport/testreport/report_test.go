package main

import (
	"bytes"
	"encoding/json"
	"io"
	"strings"
	"testing"
)

func TestReport(t *testing.T) {
	// Each event is "ACTION TEST OUTPUT", with - for the package itself.
	f := func(events []string, strict, wantOK bool, want ...string) {
		t.Helper()
		var in, screen, results bytes.Buffer
		for _, e := range events {
			words := strings.SplitN(e+" ", " ", 3)
			json.NewEncoder(&in).Encode(event{Action: words[0], Package: modulePrefix + "p", Test: strings.Trim(words[1], "-"), Output: words[2] + "\n"})
		}
		if err := watch(&in, &screen, io.Discard, &results); err != nil {
			t.Fatal(err)
		}
		r, err := newReport(results.Bytes(), "# a reason\np TestListed/*\n")
		if err != nil {
			t.Fatal(err)
		}
		r.undecided(&screen)
		if err := r.summary(&screen, strict); (err == nil) != wantOK {
			t.Errorf("%q: %v", events, err)
		}
		for _, w := range want {
			if !strings.Contains(screen.String(), w) {
				t.Errorf("%q: no %q in\n%s", events, w, &screen)
			}
		}
	}
	skip := []string{"output TestA/b a_test.go:7: needs root", "skip TestA/b", "pass TestA", "pass -"}
	f(skip, false, true, "1 skipped: needs root (p TestA/b)", "p ^(TestA)$", "2 passed, 0 failed, 1 skipped")
	f(skip, true, false, "not allowed in CI: p TestA/b")
	f(append(skip, "pass TestA/b"), true, true, "0 skipped")
	f([]string{"skip TestListed/x", "pass -"}, true, true, "(p TestListed/x)")
	f(append(skip, "output TestB b_test.go:9: needs root", "skip TestB"), false, true, "2 skipped: needs root (p TestA/b, ...)\n2 passed")
	f([]string{"pass TestA", "output - ok p (cached)", "pass -"}, true, true, "p\t(cached)")
	f([]string{"output - e2e: skipped: no root", "pass -"}, true, false, "p\n\te2e: skipped: no root")
	f([]string{"output TestA got 1", "fail TestA", "pass TestA", "pass -"}, false, false, "got 1", "FAILED: p TestA")
	f([]string{"output TestA panic: timed out", "fail -"}, false, false, "panic: timed out", "FAILED: p")
	f([]string{"output TestA a_test.go:7: got 2", "output TestA more", "output TestA --- n1", "output TestA log", "fail TestA"}, false, false,
		"FAILED: p TestA\n\ta_test.go:7: got 2\n\tmore\n0 passed")
	f([]string{"output TestA a_test.go:7: 1", "output TestA 2", "output TestA 3", "output TestA 4", "output TestA 5", "output TestA 6",
		"output TestA 7", "output TestA 8", "output TestA cause", "fail TestA"}, false, false, "\t4\n\t...\n\t6\n\t7\n\t8\n\tcause\n")
	f(nil, false, false)
}
