package testlan

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
)

func TestOneFailedChildFailsThePackage(t *testing.T) {
	f := func(failing, wantEnd string) {
		t.Helper()
		var started sync.WaitGroup
		started.Add(2)
		child := func(out io.Writer, flags ...string) error {
			started.Done()
			started.Wait() // both children run at once
			if flags[0] == failing {
				fmt.Fprintf(out, "%s\n%sFAIL\n", flags[0], frameMarker)
				return errors.New("exit status 1")
			}
			fmt.Fprintf(out, "%s\nPASS\n", flags[0])
			return nil
		}
		var out strings.Builder
		err := runSideBySide(&out, child, []string{"TestA", "TestB"}, "sub", 2)
		lines := strings.Fields(out.String())
		if (err != nil) != (failing != "") || len(lines) != 3 || lines[2] != wantEnd {
			t.Errorf("error %v, output %q", err, lines)
		}
	}
	f("", "PASS")
	f("-test.run=^TestA$/sub", "FAIL")
	f("-test.run=^TestB$/sub", "FAIL")
}
