package experiment

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/teewire"
)

// mirror opens the stream and has it driven.
func (e *experiment) mirror(inner context.Context) error {
	body, err := e.o.Production.Tee(inner, e.o.Query)
	if err != nil {
		return fmt.Errorf("mirror %s: %w", e.o.Production.Addr(), err)
	}
	e.beside.Go(func() { // closes the stream when inner ends, which ends the drivers
		<-inner.Done()
		body.Close()
	})
	e.tee = body.ID
	for _, s := range e.sides()[1:] {
		if s.knobs.journal == nil {
			continue
		}
		if err := s.knobs.journal.Teed(body.ID); err != nil {
			e.note("cannot record the ID of this tee, so pushctl tee stop will stop any tee on %s: %v", e.o.Production.Addr(), err)
		}
	}
	streams := []teewire.Batches{teewire.NewStream(body)}
	if k, ok := e.o.To.Driver.(*Keeper); ok {
		streams[0] = k.Through(streams[0])
	}
	if e.o.Control != nil {
		f := newFan(streams[0], len(e.shadows()))
		e.beside.Go(func() { f.run(inner) }) // ends with the stream
		streams = nil
		for i := range e.shadows() {
			streams = append(streams, f.branch(i))
		}
	}
	e.driving = len(streams)
	for i, s := range e.shadows() {
		e.beside.Go(func() { e.ended <- s.Run(inner, teewire.NewReader(streams[i])) }) // ends with its stream
	}
	return nil
}

// Joining may take so long, and longer with many connections.
const (
	joinLeast   = 30 * time.Second
	joinPerConn = 2 * time.Millisecond
	joinedShare = 0.98 // of what is mirrored, that a shadow must hold or have refused
	joinedFew   = 2    // that may lack beyond it, of ten times as many: polls come and go
)

// join waits until the shadow holds what was open.
func (e *experiment) join(ctx context.Context) error {
	begun := time.Now()
	limit := joinLeast
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for {
		if err := e.watch(ctx, tick.C); err != nil {
			return err
		}
		if e.lookAtTap(ctx) {
			limit = joinLeast + time.Duration(e.tap.Connections)*joinPerConn
		}
		since := time.Since(begun)
		if e.hasJoined(since > limit) {
			break
		}
		if since > limit {
			return e.notJoined(since)
		}
		e.tell("join", 0, "", since, 0, e.o.Plan.Total())
	}
	for _, s := range e.shadows() {
		c := s.Counts()
		if err := c.AllRefused(); err != nil && !e.mayLockOut(s) {
			return &stop{reason: StopShadow, detail: shadowName(s) + ": " + err.Error()}
		}
	}
	c := e.o.To.Counts()
	switch {
	case c.Open+c.Ahead > 0 || c.Failed > 0:
	case e.tapConns() > 0:
		return e.lacking("to", &e.o.To, time.Since(begun))
	default:
		return e.nothingIn()
	}
	e.tell("join", 0, "", time.Since(begun), time.Since(begun), e.o.Plan.Total())
	return nil
}

// mayLockOut reports whether only the tried settings can explain that a shadow lacks connections that the control
// has. The verdict then reports the loss.
func (e *experiment) mayLockOut(s *Shadow) bool {
	return s.Temporary && s != e.o.Control && e.o.Plan.setsAtStart() && len(e.o.Set)+len(e.o.Sweep) > 0
}

// hasJoined reports whether the measurement can begin. overdue says that the time for joining is over.
func (e *experiment) hasJoined(overdue bool) bool {
	if e.tap == nil || !e.tap.Active || e.tap.Joining {
		return false
	}
	return !slices.ContainsFunc(e.shadows(), func(s *Shadow) bool { return e.lacks(s) && !(overdue && e.mayLockOut(s)) })
}

// lacks tells whether connections are still to come to a shadow. Those that it
// refused or its driver has torn do not; what the tap has torn it counts no more.
func (e *experiment) lacks(s *Shadow) bool {
	c, all := s.Counts(), float64(e.tap.Connections)
	if e.o.LoadTest && c.Open > 0 {
		return false
	}
	settled := float64(c.Open+c.Ahead) + float64(c.Failed) + max(float64(c.Torn)-float64(e.tap.Torn), 0)
	return all-settled > max((1-joinedShare)*all, min(joinedFew, all/10))
}

func (e *experiment) notJoined(since time.Duration) error {
	if e.tap == nil || !e.tap.Active || e.tap.Joining {
		return &stop{reason: StopProduction, detail: fmt.Sprintf("after %s, %s has still not sent all its open connections: check whether the node is overloaded", short(since), e.o.Production.Addr())}
	}
	if e.o.Control != nil && !e.lacks(&e.o.To) {
		return e.lacking("control", e.o.Control, since)
	}
	return e.lacking("to", &e.o.To, since)
}

// lacking is for a shadow that holds too little; side is the word of its flag.
func (e *experiment) lacking(side string, s *Shadow, since time.Duration) error {
	c := s.Counts()
	return &stop{reason: StopShadow, detail: fmt.Sprintf("after %s, %s (%s) has only %d of %d mirrored connections, with %d refused and %d incomplete: "+
		"check that its client listener is reachable from here, that its conns.max is high enough, and that this machine is fast enough", short(since), shadowName(s), side, c.Open, e.tapConns(), c.Failed, c.Torn)}
}

// shadowName is its address, or that it only listens.
func shadowName(s *Shadow) string {
	if s.Node == nil {
		return "the listener"
	}
	return s.Node.Addr()
}

func (e *experiment) tapConns() int64 {
	if e.tap == nil {
		return 0
	}
	return e.tap.Connections
}

func (e *experiment) nothingIn() error {
	total := int64(0)
	if s := e.production.state().last; s != nil {
		total = s.Connections.Total
	}
	if total == 0 {
		return &stop{reason: StopProduction, detail: "the production node has no connections, so there is nothing to mirror"}
	}
	return &stop{reason: StopProduction, detail: fmt.Sprintf("none of the production node's %d connections is in the sample of %g %% of users: increase --sample", total, e.o.Query.Sample)}
}
