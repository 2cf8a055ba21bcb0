package bench

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/urfave/cli/v2"
)

// Floor measures a node against a bare server, turn by turn in the same
// minutes, so that the machine's moods meet both alike.
type Floor struct {
	Clients
	Rates  []float64     // open-loop phases, messages per second
	Size   int           // bytes of the data object
	Cast   int           // bytes of a broadcast's data object, 0: none
	Rounds int           // turns of each side; 4 or more give intervals
	Phase  time.Duration // length of one phase
	Report string
}

// peers are what a node and keepers are compared with: a server that does
// nothing else, etcd and Centrifugo. They are the project's own means and lie with the tests
// of this package, not in the operator's tool.
type peers struct {
	floor func(context.Context, *Out, *Target, Floor) (*Report, error)
	etcd  func(urls []string) crowd
	// gateway aims the users at Centrifugo.
	gateway func(*cli.Context, *Users) error
}

// asPeers makes the test program of this package obey a command line.
const asPeers = "PUSHCTL_BENCH_PEERS"

// fromSource gives the command line to the test program of this package, built
// where the source is.
func (peers) fromSource(c *cli.Context) error {
	dir, err := os.MkdirTemp("", "pushctl-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	program := filepath.Join(dir, "bench")
	if out, err := exec.CommandContext(c.Context, "go", "test", "-c", "-o", program, "github.com/pushfleet/pushfleet/pushctl/bench").CombinedOutput(); err != nil {
		return app.Advise(errors.New(app.Short(c.Command)+": this command must be run in a source checkout with Go installed, because it builds the other servers"),
			"  in a checkout     cd pushfleet && pushctl "+app.Short(c.Command)+" …\n"+string(out))
	}
	cmd := exec.CommandContext(c.Context, program, os.Args[1:]...)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.Env = os.Stdin, os.Stdout, os.Stderr, append(os.Environ(), asPeers+"=1")
	if err := cmd.Run(); err != nil {
		return app.Told(err) // it has said why
	}
	return nil
}
