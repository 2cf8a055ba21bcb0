package experiment

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/pushctl/experiment/report"
)

// check asks all sides, has the shadow judge what is to be tried, and puts
// back what an experiment that was killed has left. Nothing else is changed.
func (e *experiment) check(ctx context.Context) error {
	e.stage(report.Stretch{Phase: "check"})
	e.o.Tell(Progress{Stage: "check", Left: e.o.Plan.Total()})
	e.production = newSide(e.o.Production, e.begin)
	err := e.production.look(ctx)
	if err != nil {
		return fmt.Errorf("--from %s: %w", e.o.Production.Addr(), err)
	}
	if err := e.reachShadows(ctx); err != nil {
		return err
	}
	if err := e.apart(); err != nil {
		return err
	}
	e.before = e.production.history(ctx, baseSeconds*time.Second)
	if mute := e.production.state().mute; mute != nil && !e.recorded() {
		e.note("the production node's recorder does not respond (%v): increases in its CPU or p99 latency cannot be detected, and the verdict has no p99", mute)
	}
	if e.r.Unmirrored = unmirrored(e.production.state().last); e.r.Unmirrored != nil {
		e.note("not mirrored and not counted: %s", strings.Join(e.r.Unmirrored, "; "))
	}
	e.noteCompression(ctx)
	e.describe()
	if e.o.listens() {
		return nil
	}
	return e.planKnobs(ctx)
}

// reachShadows creates a side for each shadow.
func (e *experiment) reachShadows(ctx context.Context) error {
	if e.o.listens() {
		return nil
	}
	for _, shadow := range e.shadows() {
		s, flag := newSide(shadow, e.begin), "--to"
		s.knobs = &knobs{node: shadow}
		s.driver = shadow.Driver
		if e.o.LoadTest {
			s.every = rowsEvery // readings cost CPU time that a real node has for its clients
		}
		if shadow == e.o.Control {
			e.control, flag = s, "--control"
		} else {
			e.tried = append(e.tried, s)
		}
		if err := s.look(ctx); err != nil {
			return fmt.Errorf("%s %s: %w", flag, shadow.Addr(), err)
		}
		if !shadow.Temporary {
			s.knobs.journal = NewJournal(e.o.Journals, shadow.Addr(), s.state().last.Node, e.o.Production.Addr(), e.begin)
		}
	}
	e.to = e.tried[0]
	return nil
}

// planKnobs decides which knobs each shadow gets, and writes the journals.
func (e *experiment) planKnobs(ctx context.Context) error {
	production, err := e.o.Production.Knobs(ctx)
	if err != nil {
		return fmt.Errorf("read the knobs of %s: %w", e.o.Production.Addr(), err)
	}
	shadows := e.sides()[1:]
	for _, s := range shadows {
		if err := e.leftovers(ctx, s); err != nil {
			return err
		}
		sameRelease := s.state().last.Version == e.production.state().last.Version
		if err := s.knobs.planCopy(ctx, production, sameRelease); err != nil {
			return err
		}
	}
	for i, set := range e.trials() {
		same, err := e.sideOfTrial(i).knobs.look(ctx, set, e.o.Plan.setsAtStart())
		if err != nil {
			return err
		}
		if why := e.unexercised(set); why != "" {
			e.note("this experiment cannot pass: %s", why)
		}
		if same && !e.o.Mirror && (e.o.Control == nil || e.o.To.Temporary) {
			e.note("%s", alikeText(set))
		}
	}
	if e.o.Control == nil && ChangesQueues(slices.Concat(e.o.Set, e.o.Sweep)) {
		e.note("queues carry over between the windows of one shadow, which hides their effect: omit --to, or add --control")
	}
	for i, s := range shadows {
		if err := s.knobs.begin(); err != nil {
			for _, earlier := range shadows[:i] {
				_, _ = earlier.knobs.back(ctx) // only removes the journal, as nothing was changed
			}
			return err
		}
	}
	return nil
}

// unmirrored lists what production delivers from its store without its tap seeing it.
func unmirrored(production *pushdapi.Stats) []string {
	if production.Inbox == nil {
		return nil
	}
	return []string{"messages stored before the tee started", "group messages that a follower missed while offline"}
}

// noteCompression warns if compression is on or is being tried, and the mirrored traffic distorts its effect.
func (e *experiment) noteCompression(ctx context.Context) {
	const name = "websocket.deflate"
	used := slices.ContainsFunc(slices.Concat(e.o.Set, e.o.Sweep), func(s Setting) bool { return s.Name == name })
	for _, s := range e.sides() {
		k, err := s.node.Knob(ctx, name)
		used = used || err == nil && k.Value == "on"
	}
	if used && e.o.Query.Redact != teewire.RedactOff {
		e.note("redacted payloads compress better and faster than real payloads: use --redact off to measure compression")
	}
}

// alikeText says that there is nothing to be found out by a trial but noise:
// allowed, because that is worth knowing, but hardly what was meant.
func alikeText(set []Setting) string {
	why := "no --set or --sweep was given"
	if len(set) > 0 {
		why = "the control already has " + trialName(set)
	}
	return why + ": A and B are identical, so the result shows only the noise between these nodes"
}

// apart refuses a shadow that is production, or the control.
func (e *experiment) apart() error {
	all := e.sides()
	for i, a := range all {
		for _, b := range all[i+1:] {
			if sameProcess(a.state().last, b.state().last) {
				return fmt.Errorf("%s and %s are the same node, %s: an experiment needs a separate shadow node", a.node.Addr(), b.node.Addr(), a.state().last.Node)
			}
		}
	}
	for _, s := range all[1:] {
		if st := s.state().last; !st.Shadow {
			return fmt.Errorf("%s (%s) has %d connections and was not started as a shadow, so mirrored messages could reach real users: use a node started with pushfleetd --shadow", s.node.Addr(), st.Node, st.Connections.Total)
		}
	}
	return nil
}

// sameProcess compares by name and start: the addresses may be different ways
// to one node.
func sameProcess(a, b *pushdapi.Stats) bool {
	const slack = 500 * time.Millisecond
	up := func(s *pushdapi.Stats) time.Time {
		return s.At.Add(-time.Duration(s.UptimeSeconds * float64(time.Second)))
	}
	return a.Node == b.Node && a.Shadow == b.Shadow && slices.Equal(a.Clients, b.Clients) &&
		up(a).Sub(up(b)).Abs() < slack && a.Totals.Accepted == b.Totals.Accepted
}

// Busy says whether another experiment of this machine uses a shadow, known by
// its address or its name.
func Busy(dir, addr, node string) error {
	all, _ := Journals(dir) // damaged ones are told of by who puts back
	for _, j := range all {
		if e := j.Entry(); e.of(addr, node) && e.Alive() {
			return fmt.Errorf("an experiment on %s is already running: process %d on %s, since %s; interrupt it or, with live traffic, stop it with pushctl tee stop --from %s",
				e.Node, e.Place.PID, e.Place.Hostname, e.Begun.Format(time.DateTime), e.From)
		}
	}
	return nil
}

func (e *Entry) of(addr, node string) bool { return e.Shadow == addr || e.Node == node }

// leftovers puts the shadow back if an experiment on it was killed.
func (e *experiment) leftovers(ctx context.Context, s *side) error {
	if s.knobs.journal == nil {
		return nil
	}
	node := s.state().last.Node
	if err := Busy(e.o.Journals, s.node.Addr(), node); err != nil {
		return err
	}
	all, err := Journals(e.o.Journals)
	if err != nil {
		e.note("%v", err)
	}
	for _, j := range all {
		entry := j.Entry()
		if !entry.of(s.node.Addr(), node) {
			continue
		}
		back, err := j.PutBack(ctx, s.node)
		if err != nil {
			return fmt.Errorf("an earlier experiment (started at %s) was killed, and the original settings of %s could not be restored: %w", entry.Begun.Format(time.DateTime), entry.Node, err)
		}
		for _, b := range back {
			e.note("the experiment started at %s was killed: restored %s on %s to %s", entry.Begun.Format(time.DateTime), b.Name, entry.Node, b.Value)
		}
	}
	return nil
}

// PutBack puts a shadow back and forgets the journal.
func (j *Journal) PutBack(ctx context.Context, node Node) ([]Restored, error) {
	if len(j.entry.Knobs) == 0 {
		return nil, j.Remove()
	}
	st, err := node.Stats(ctx)
	if err != nil {
		return nil, err
	}
	if st.Node != j.entry.Node {
		return nil, errors.New("a different node, " + st.Node + ", now responds at " + j.entry.Shadow)
	}
	out, err := putBack(ctx, node, j.entry.Knobs)
	if err != nil {
		return out, err
	}
	return out, j.Remove()
}
