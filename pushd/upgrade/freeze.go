package upgrade

import (
	"context"
	"errors"
	"sync"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/observe/figures"
)

// verdict says what the frozen loops do next.
type verdict int

const (
	resume verdict = iota // they continue
	leave                 // their connections are with another process
	drop                  // the successor has died after taking over, so the state of the connections is unknown
)

// frozen are the loops while it is undecided which process has their connections.
type frozen struct {
	done    chan error
	verdict chan verdict
	loops   int
	quiet   sync.WaitGroup // loops that may still complete a login
	stopped sync.WaitGroup // loops that may still change shared state
	decided sync.WaitGroup
}

// freeze makes each loop send its state and then wait for decide.
func (s *successor) freeze() *frozen {
	f := &frozen{done: make(chan error, len(s.Loops.All)), verdict: make(chan verdict), loops: len(s.Loops.All)}
	f.quiet.Add(len(s.Loops.All))
	f.stopped.Add(len(s.Loops.All))
	for _, w := range s.Loops.All {
		f.decided.Go(func() { // ended by decide
			_ = w.Do(context.Background(), func() { f.hold(w, s.rings) })
		})
	}
	return f
}

func (f *frozen) hold(w figures.Loop, buffers *router.Precopy) {
	w.Table.Quiesce()
	f.quiet.Done()
	f.quiet.Wait()
	w.Table.MarkStaying(buffers)
	f.stopped.Done()
	f.done <- w.Table.HandOver()
	switch <-f.verdict {
	case leave:
		w.Table.FlushHistory()
		w.Table.Leave()
	case drop:
		w.Table.CloseAll(push.CloseError)
		w.Table.Keep()
	case resume:
		w.Table.Keep()
	}
}

func (f *frozen) wait() (err error) {
	for range f.loops {
		err = errors.Join(err, <-f.done)
	}
	return err
}

// decide ends the freeze.
func (f *frozen) decide(how verdict) {
	for range f.loops {
		f.verdict <- how
	}
	f.decided.Wait()
}
