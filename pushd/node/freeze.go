package node

import (
	"context"
	"errors"
	"sync"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/observe/figures"
)

// fate is what becomes of loops that have told all.
type fate int

const (
	resume fate = iota // they go on
	leave              // their connections are with another process
	drop               // that has died: nobody knows what it said to them
)

// frozen are the loops while it is open who has their connections.
type frozen struct {
	done    chan error
	fate    chan fate
	loops   int
	stopped sync.WaitGroup // loops that may still change shared state
	decided sync.WaitGroup
}

// freeze has each loop tell all that it has, and then do nothing until decide.
func (n *Node) freeze() *frozen {
	f := &frozen{done: make(chan error, n.loops), fate: make(chan fate), loops: n.loops}
	f.stopped.Add(n.loops)
	for _, w := range n.workers.All {
		f.decided.Go(func() { // ended by decide
			_ = w.Do(context.Background(), func() { f.hold(w) })
		})
	}
	return f
}

func (f *frozen) hold(w figures.Loop) {
	w.Table.Quiesce()
	f.stopped.Done()
	f.done <- w.Table.HandOver()
	switch <-f.fate {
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

// decide lets the loops go on, or end.
func (f *frozen) decide(how fate) {
	for range f.loops {
		f.fate <- how
	}
	f.decided.Wait()
}
