//go:build e2e

package e2e

import (
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
)

// process is a program that runs until the test ends.
type process struct {
	*testprogram.Process
}

// start runs a program until the test ends.
func start(t *testing.T, env []string, program string, args ...string) *process {
	t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Env = append(cmd.Environ(), env...)
	return &process{testprogram.Run(t, cmd)}
}

// freeze stops the program for a while.
func (p *process) freeze(t *testing.T, d time.Duration) {
	t.Helper()
	for _, s := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGCONT} {
		if err := p.Cmd.Process.Signal(s); err != nil {
			t.Fatal(err)
		}
		if s == syscall.SIGSTOP {
			<-time.After(d)
		}
	}
}

// answers waits until a page answers with 200.
func (p *process) answers(t *testing.T, url string) {
	t.Helper()
	eventually(t, url+" answers", func() bool {
		select {
		case <-p.Ended:
			t.Fatalf("%s ended:\n%s", filepath.Base(p.Cmd.Path), p.Log.Tail(40))
		default:
		}
		resp, err := http.Get(url)
		if err != nil {
			return false
		}
		resp.Body.Close()
		return resp.StatusCode == http.StatusOK
	})
}

// run runs a program to its end, which must be a good one.
func run(t *testing.T, program string, args ...string) string {
	t.Helper()
	out, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", filepath.Base(program), strings.Join(args, " "), err, out)
	}
	return string(out)
}
