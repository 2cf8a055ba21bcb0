package upgrade

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"slices"
	"sync"

	"github.com/pushfleet/pushfleet/pushd/gateway/session"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/observe/figures"
)

// Predecessor is the old process, as the new process sees it.
type Predecessor struct {
	handover.Intro
	c              Config // set by TakeOver
	talk, messages *handover.Link
	loops          []*handover.Link
	in             *slab.Incoming // set by TakeOver, closed by Finish
}

// Meet reads the introduction of the process at the other end of links.
func Meet(links []*handover.Link) (*Predecessor, error) {
	p := &Predecessor{talk: links[0], messages: links[1], loops: links[2:]}
	return p, p.Hear(p.talk)
}

// Steps are the calls from TakeOver to its node, in this order. All must be set.
type Steps struct {
	Prepare func() error // starts the loops, which do not listen yet
	Took    func()       // runs when the connections belong to this process, before the loops serve them
	Serve   func() error // opens the private listeners
}

// Fail reports to the old process why this process cannot take over.
func (p *Predecessor) Fail(err error) {
	_ = p.talk.Say(handover.KindFail, handover.Encode(&handover.Failure{Reason: err.Error()}))
}

// TakeOver receives the state of the node, and returns when this process serves its connections. After an error
// the old process continues unchanged.
func (p *Predecessor) TakeOver(c Config, steps Steps) (err error) {
	p.c = c
	defer func() {
		if err != nil {
			p.Fail(err)
		}
	}()
	passes("new-starts")
	if err := steps.Prepare(); err != nil {
		return err
	}
	// Before KindReady: afterwards the predecessor's descriptors can use up the user's
	// limit of descriptors in flight, and only loops that have their link receive them.
	for i, w := range p.c.Loops.All {
		if err := w.Lend(p.loops[i].FD); err != nil {
			return err
		}
	}
	if err := p.talk.Say(handover.KindReady, nil); err != nil {
		return err
	}
	passes("new-ready")
	p.c.Shared.Router.BeginTakeOver()
	in := slab.NewIncoming(p.c.Shared.Messages)
	took, ours := make(chan struct{}), false
	defer func() {
		if !ours {
			close(took)
		}
	}()
	done := make(chan error, len(p.c.Loops.All))
	served := make(chan error, len(p.c.Loops.All))
	go func() { _ = in.Run(p.messages) }() // ends with the last message
	for _, w := range p.c.Loops.All {
		go func() { // ended by took
			if err := w.Do(context.Background(), func() { p.takeLoop(w, in, done, served, took, &ours) }); err != nil {
				served <- err
			}
		}()
	}
	if err := p.readState(p.talk, in); err != nil {
		return err
	}
	for range p.c.Loops.All {
		if err := <-done; err != nil {
			return err
		}
	}
	if err := in.End(); err != nil {
		return fmt.Errorf("the old process exited before it had sent all messages: %w", err)
	}
	in.ReleaseIDs()
	p.c.Shared.Router.EndTakeOver()
	p.in = in
	passes("new-heard")
	_ = p.talk.Say(handover.KindTook, nil) // fails if the predecessor is dead
	passes("new-took")
	ours = true
	steps.Took()
	p.c.Events.Start()
	p.c.Webhooks.Start()
	close(took)
	for range p.c.Loops.All {
		if err := <-served; err != nil {
			p.c.Log.Error("an event loop is not listening", "err", err)
		}
	}
	if err := steps.Serve(); err != nil { // the clients stay connected
		p.c.Log.Error("cannot open all private API listeners", "err", err)
	}
	_ = p.talk.Say(handover.KindStep, nil)
	return nil
}

// takeLoop receives one loop's connections, and blocks the loop until it may serve them.
func (p *Predecessor) takeLoop(w figures.Loop, in *slab.Incoming, done, served chan<- error, took <-chan struct{}, ours *bool) {
	var got *session.Inherited
	fd, err := w.Fetch()
	if err == nil {
		link := &handover.Link{FD: fd}
		got, err = w.Table.TakeOver(link, in)
		defer link.Close()
	}
	if err != nil { // the old process may see only a closed link
		p.c.Log.Error("cannot take over the connections of an event loop", "err", err)
	}
	done <- err
	if <-took; err == nil && *ours {
		err = w.Table.Serve(got)
	}
	served <- err
}

// readState receives the state that does not belong to a loop.
func (p *Predecessor) readState(l *handover.Link, in *slab.Incoming) error {
	for {
		k, record, err := l.Next()
		if err != nil {
			return fmt.Errorf("the old process exited before the handover was complete: %w", err)
		}
		switch k {
		case handover.KindEnd:
			p.c.Shared.Router.Retained.Trim()
			return nil
		case handover.KindStep:
			err = l.Say(handover.KindStep, nil)
		case handover.KindKnob:
			err = p.takeKnob(record)
		case handover.KindCounts, handover.KindSeen:
			err = p.c.Broker.TakeOver(k, record)
		case handover.KindMetric:
			var metric metricRecord
			err = metric.Decode(record)
			p.c.Counters.Inherit(metric.series, math.Float64frombits(metric.bits))
		case handover.KindInbox:
			if p.c.Store != nil {
				err = p.c.Store.TakeOver(record)
			}
		case handover.KindFleet:
			if p.c.Fleet != nil {
				p.c.Fleet.TakeOver(record)
			}
		case handover.KindEvents:
			err = p.c.Events.TakeOver(record)
		case handover.KindWebhook:
			err = p.c.Webhooks.TakeOver(record)
		case handover.KindClosed:
			err = p.c.Shared.Meters.Closed.TakeOver(record)
		case handover.KindRing, handover.KindRouter, handover.KindOrders, handover.KindGuest:
			err = p.c.Shared.Router.TakeOver(k, record, in)
		}
		if err != nil {
			return err
		}
	}
}

// takeKnob restores a knob that was set on this node only. It skips a knob that this build lacks or whose value it
// refuses.
func (p *Predecessor) takeKnob(record []byte) error {
	var knob knobRecord
	if err := knob.Decode(record); err != nil {
		return err
	}
	_, err := p.c.Knobs.Set(knob.name, knob.value, sourceAdmin, knob.why)
	if err != nil {
		p.c.Log.Warn("cannot restore a knob after the upgrade", "knob", knob.name, "was", knob.value, "err", err)
	}
	return nil
}

// Finish receives the private connections and the history until the old process exits. It calls onFree once that
// process has closed the state on disk.
func (p *Predecessor) Finish(onFree func()) {
	defer p.talk.Close()
	var closing sync.WaitGroup
	defer closing.Wait()
	closing.Go(p.in.Close) // too slow for the switch
	free := false
	for {
		k, record, err := p.talk.Next()
		if !free && (err != nil || k == handover.KindStep) {
			free = true
			onFree()
		}
		if err != nil {
			if !errors.Is(err, io.EOF) {
				p.c.Log.Warn("the handover from the old process was incomplete", "err", err)
			}
			return
		}
		switch k {
		case handover.KindCaller:
			p.takeCaller(p.talk, record)
		case handover.KindHistory:
			p.c.Shared.Meters.History.TakeOver(record)
		}
	}
}

func (p *Predecessor) takeCaller(l *handover.Link, record []byte) {
	fd, err := l.Take()
	if err != nil {
		return
	}
	f := os.NewFile(uintptr(fd), "API connection")
	defer f.Close()
	var caller callerRecord
	if err := caller.Decode(record); err != nil {
		return
	}
	c, err := net.FileConn(f)
	if err != nil {
		return
	}
	p.c.Private.Take(caller.socket, c, slices.Clone(caller.input))
}
