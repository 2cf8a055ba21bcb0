package testnode

import (
	"bufio"
	"errors"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
)

// NATS is the server of the module as a process of its own, with JetStream.
type NATS struct {
	URL string
	t   testing.TB
	dir string
	cmd *exec.Cmd

	refused atomic.Int64
}

// StartNATS builds and runs it until the test ends.
func StartNATS(t testing.TB) *NATS {
	t.Helper()
	return StartNATSWith(t, "jetstream: enabled")
}

// StartNATSWith is StartNATS with the text of a configuration file, which decides about JetStream.
func StartNATSWith(t testing.TB, config string) *NATS {
	t.Helper()
	s := &NATS{t: t, dir: t.TempDir()}
	s.configure(config)
	build := exec.Command("go", "build", "-trimpath", "-ldflags=-s", "-o", s.dir+"/nats-server", "github.com/nats-io/nats-server/v2")
	build.Env = append(os.Environ(), "CGO_ENABLED=0") // as in "make build", whose compiled packages it reuses
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	s.run("-1")
	t.Cleanup(s.kill)
	return s
}

func (s *NATS) configure(config string) {
	if err := os.WriteFile(s.dir+"/nats.conf", []byte(config+"\n"), 0o600); err != nil {
		s.t.Fatal(err)
	}
}

// Reload gives the running server another configuration.
func (s *NATS) Reload(config string) {
	s.configure(config)
	if err := s.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		s.t.Fatal(err)
	}
}

// Refused returns how many logins the server has refused.
func (s *NATS) Refused() int64 { return s.refused.Load() }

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
	s.cmd = exec.Command(s.dir+"/nats-server", "-a", "127.0.42.22", "-p", port, "-c", s.dir+"/nats.conf", "-sd", s.dir)
	log, err := s.cmd.StderrPipe()
	if err = errors.Join(err, s.cmd.Start()); err != nil {
		s.t.Fatal(err)
	}
	said := ""
	for lines := bufio.NewScanner(log); lines.Scan(); said = lines.Text() {
		if _, at, ok := strings.Cut(lines.Text(), "Listening for client connections on "); ok {
			s.URL = "nats://" + at
			go func() { // ends with the process
				for lines.Scan() {
					if strings.Contains(lines.Text(), "authentication error") {
						s.refused.Add(1)
					}
				}
			}()
			return
		}
	}
	s.t.Fatal("nats-server has ended: ", said)
}
