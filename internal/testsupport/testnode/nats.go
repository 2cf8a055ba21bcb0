package testnode

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

// NATS is the server of the module as a process of its own, with JetStream.
type NATS struct {
	URL     string
	t       testing.TB
	dir     string
	program string
	process *testprogram.Process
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
	s.program = testprogram.Build(t, "nats-server", "-ldflags=-s", "github.com/nats-io/nats-server/v2")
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
	if err := s.process.Cmd.Process.Signal(syscall.SIGHUP); err != nil {
		s.t.Fatal(err)
	}
}

// Refused returns how many logins the server has refused since its last start.
func (s *NATS) Refused() int64 {
	return int64(strings.Count(s.process.Log.String(), "authentication error"))
}

// Restart kills it, and starts it at the same address.
func (s *NATS) Restart() {
	s.kill()
	s.run(s.URL[strings.LastIndexByte(s.URL, ':')+1:])
}

func (s *NATS) kill() {
	s.process.Kill()
}

// run takes an address that no other test has, so that the port stays free over a restart.
func (s *NATS) run(port string) {
	const listening = "Listening for client connections on "
	p := testprogram.Spawn(s.t, exec.Command(s.program, "-a", "127.0.42.22", "-p", port, "-c", s.dir+"/nats.conf", "-sd", s.dir))
	s.process = p
	testwait.For(time.Minute).Until(s.t, "nats-server listens", func() bool { return !p.Running() || p.Log.Find(listening) != "" }, p.Log.String)
	_, address, ok := strings.Cut(p.Log.Find(listening), listening)
	if !ok {
		s.t.Fatal("nats-server has exited: ", p.Log.String())
	}
	s.URL = "nats://" + address
}
