package store

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"github.com/pushfleet/pushfleet/internal/timing/signal"
)

// Linearize returns once the machine on this member, the leader, holds every
// command that was acknowledged anywhere before the call: what is read from it
// then is linearizable. It writes nothing, except once per term. Errors:
// ErrNotLeader, ErrShutdown, the one of ctx.
func (s *Store) Linearize(ctx context.Context) error {
	if s.raft.State() != raft.Leader {
		return s.notLeader()
	}
	term := s.raft.CurrentTerm()
	// A new leader holds all committed entries but knows that they are
	// committed only when an entry of its own term is (Raft, section 8).
	if s.barrierTerm.Load() != term {
		if err := s.await(ctx, s.raft.Barrier(untilEnd(ctx))); err != nil {
			return s.callError(err)
		}
		if s.raft.CurrentTerm() != term {
			return s.notLeader()
		}
		s.barrierTerm.Store(term)
	}
	index := s.raft.CommitIndex()
	if err := s.confirm(ctx, term); err != nil {
		return err
	}
	return s.waitCommands(ctx, index)
}

// waitCommands waits until the machine has executed the last command at or
// before index. Entries behind it are raft's own and never reach the machine.
func (s *Store) waitCommands(ctx context.Context, index uint64) error {
	for {
		if applied, _ := s.machine.applied.Get(); applied >= index {
			return nil
		}
		var l raft.Log
		err := s.disk.logs.GetLog(index, &l)
		if errors.Is(err, raft.ErrLogNotFound) {
			return nil // compacted, so it is in a snapshot of the machine
		}
		if err != nil {
			return fmt.Errorf("read entry %d: %w", index, err)
		}
		if l.Type == raft.LogCommand {
			return s.WaitApplied(ctx, index)
		}
		index--
	}
}

// confirmer makes sure that this member still leads, with heartbeats that are
// sent after the question. raft's own VerifyLeader also counts answers to older
// ones: a leader that was paused finds some in its sockets when it wakes, long
// after another was elected.
//
// Questions are numbered. A worker per member sends one heartbeat at a time,
// and its answer settles all questions asked before it was sent.
type confirmer struct {
	mu      sync.Mutex
	asked   uint64
	term    uint64                // of settled; another term starts anew
	settled map[string]uint64     // by member: up to which question it has agreed
	busy    map[string]bool       // a worker runs
	agreed  uint64                // how often somebody has
	more    signal.Signal[uint64] // agreed
}

// confirm returns nil when a majority still took this member for the leader in
// term after confirm was called. The caller knows that it did lead in term.
func (s *Store) confirm(ctx context.Context, term uint64) error {
	c := &s.confirmer
	c.mu.Lock()
	c.asked++
	question := c.asked
	if c.term != term {
		c.term, c.settled, c.busy = term, map[string]uint64{}, map[string]bool{}
	}
	c.mu.Unlock()
	for {
		_, more := c.more.Get()
		_, changed := s.Leadership()
		if !s.leads(term) {
			return s.notLeader()
		}
		if s.settle(question, term) {
			return nil
		}
		select {
		case <-more:
		case <-changed:
		case <-s.ctx.Done():
			return ErrShutdown
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (s *Store) leads(term uint64) bool {
	return s.raft.State() == raft.Leader && s.raft.CurrentTerm() == term
}

// settle tells whether a majority has agreed, and sets those to work who have
// not.
func (s *Store) settle(question, term uint64) bool {
	c := &s.confirmer
	c.mu.Lock()
	defer c.mu.Unlock()
	voters, agree := 0, 0
	for _, m := range s.listed() {
		switch {
		case !m.Voter:
			continue
		case m.ID == s.cfg.ID || c.term == term && c.settled[m.ID] >= question:
			agree++
		case c.term == term && !c.busy[m.ID]:
			c.busy[m.ID] = true
			go s.heartbeat(m, term, c.busy) // ends with the questions, the term or the member
		}
		voters++
	}
	return agree > voters/2
}

// heartbeat asks one member until no question is open, or this member stops
// leading, which it does soon when it reaches no majority.
func (s *Store) heartbeat(m Member, term uint64, busy map[string]bool) {
	c := &s.confirmer
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.term == term && c.settled[m.ID] < c.asked && s.ctx.Err() == nil && s.leads(term) {
		question := c.asked
		c.mu.Unlock()
		agrees := s.sendHeartbeat(m, term)
		if !agrees {
			select {
			case <-time.After(s.cfg.Timing.Heartbeat / 10):
			case <-s.ctx.Done():
			}
		}
		c.mu.Lock()
		if agrees && c.term == term {
			c.settled[m.ID] = question
			c.agreed++
			c.more.Set(c.agreed)
		}
	}
	delete(busy, m.ID)
}

// sendHeartbeat sends what raft itself sends to keep its followers. term is one
// in which this member leads or led, so the heartbeat claims nothing untrue.
func (s *Store) sendHeartbeat(m Member, term uint64) bool {
	request := &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(s.cfg.ID), Addr: []byte(s.link.advertise)},
		Term:      term,
	}
	var response raft.AppendEntriesResponse
	err := s.calls.AppendEntries(raft.ServerID(m.ID), raft.ServerAddress(m.Address), request, &response)
	return err == nil && response.Success && response.Term == term
}
