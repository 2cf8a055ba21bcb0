package testnode

import (
	"bufio"
	"errors"
	"io"
	"os/exec"
	"strings"
	"testing"
)

// NATS is the server of the module as a process of its own, with JetStream.
type NATS struct {
	URL string
	t   testing.TB
	dir string
	cmd *exec.Cmd
}

// StartNATS builds and runs it until the test ends.
func StartNATS(t testing.TB) *NATS {
	t.Helper()
	s := &NATS{t: t, dir: t.TempDir()}
	if out, err := exec.Command("go", "build", "-ldflags=-s", "-o", s.dir+"/nats-server", "github.com/nats-io/nats-server/v2").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	s.run("-1")
	t.Cleanup(s.kill)
	return s
}

// Restart kills it, and starts it at the same address.
func (s *NATS) Restart() {
	s.kill()
	s.run(s.URL[strings.LastIndexByte(s.URL, ':')+1:])
}

func (s *NATS) kill() {
	_ = s.cmd.Process.Kill()
	_ = s.cmd.Wait()
}

// run takes an address that no other test has, so that the port stays free over a restart.
func (s *NATS) run(port string) {
	s.cmd = exec.Command(s.dir+"/nats-server", "-a", "127.0.42.22", "-p", port, "-js", "-sd", s.dir)
	log, err := s.cmd.StderrPipe()
	if err = errors.Join(err, s.cmd.Start()); err != nil {
		s.t.Fatal(err)
	}
	said := ""
	for lines := bufio.NewScanner(log); lines.Scan(); said = lines.Text() {
		if _, at, ok := strings.Cut(lines.Text(), "Listening for client connections on "); ok {
			s.URL = "nats://" + at
			go io.Copy(io.Discard, log) // ends with the process
			return
		}
	}
	s.t.Fatal("nats-server has ended: ", said)
}
