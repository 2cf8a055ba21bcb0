package store

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"github.com/pushfleet/pushfleet/internal/timing/signal"
)

// Apply commits cmd and returns its index and what the machine answered, once
// this member has executed it. Only the leader can: others return ErrNotLeader,
// which names the leader. After an error with ErrOutcomeUnknown in it the
// command may have been committed or may still be; after any other error it is
// not. ctx bounds the wait.
func (s *Store) Apply(ctx context.Context, cmd []byte) (index uint64, result []byte, err error) {
	switch {
	case len(cmd) > s.cfg.CommandMax:
		return 0, nil, fmt.Errorf("a command of %d bytes exceeds the limit of %d", len(cmd), s.cfg.CommandMax)
	case ctx.Err() != nil:
		return 0, nil, ctx.Err()
	case s.ctx.Err() != nil:
		return 0, nil, ErrShutdown
	case s.raft.State() != raft.Leader:
		return 0, nil, s.notLeader()
	}
	select {
	case s.slots <- struct{}{}:
	default:
		return 0, nil, ErrBusy
	}
	done := make(chan answer, 1)
	go s.propose(cmd, done) // ends when raft answers, which closing makes it do
	select {
	case a := <-done:
		return a.index, a.result, a.err
	case <-s.ctx.Done():
		return 0, nil, fmt.Errorf("%w, %w", ErrShutdown, ErrOutcomeUnknown)
	case <-ctx.Done():
		return 0, nil, fmt.Errorf("%w: %w", ErrTimeout, ctx.Err())
	}
}

type answer struct {
	index  uint64
	result []byte
	err    error
}

// propose keeps its slot until raft has answered, also when nobody waits any
// more: so what is on its way stays bounded.
func (s *Store) propose(cmd []byte, done chan<- answer) {
	defer func() { <-s.slots }()
	f := s.raft.Apply(cmd, 0)
	if err := f.Error(); err != nil {
		done <- answer{err: s.applyError(err)}
		return
	}
	out, _ := f.Response().(outcome)
	done <- answer{f.Index(), out.result, nil}
}

func untilEnd(ctx context.Context) time.Duration {
	if end, ok := ctx.Deadline(); ok {
		return max(time.Nanosecond, time.Until(end))
	}
	return 0
}

// Applied returns the index of the last command that the machine on this member
// has executed, and a channel that is closed when it grows or the member stops.
func (s *Store) Applied() (index uint64, more <-chan struct{}) {
	return s.machine.applied.Get()
}

// WaitApplied waits until the machine on this member has executed the command
// at index.
func (s *Store) WaitApplied(ctx context.Context, index uint64) error {
	return until(ctx, s, &s.machine.applied, func(applied uint64) bool { return applied >= index })
}

// Snapshot writes a snapshot now. Without anything new it does nothing.
func (s *Store) Snapshot(ctx context.Context) error {
	err := s.await(ctx, s.raft.Snapshot())
	if errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return nil
	}
	return s.callError(err)
}

// ErrNotLeader says that another member leads. Nothing was changed: the call
// may be repeated there.
type ErrNotLeader struct {
	ID, Address string // of the leader; empty while there is none
}

func (e ErrNotLeader) Error() string {
	if e.ID == "" {
		return "no leader at the moment; try again"
	}
	return fmt.Sprintf("this keeper is not the leader; the leader is %s at %s", e.ID, e.Address)
}

var (
	// ErrOutcomeUnknown is in every error after which the command may have
	// been committed, or may still be. Commands that must not be executed
	// twice need a key by which the machine knows them again.
	ErrOutcomeUnknown = errors.New("outcome unknown")
	// ErrTimeout: the context ended while the command was on its way.
	ErrTimeout = fmt.Errorf("timed out, %w", ErrOutcomeUnknown)
	// ErrLeadershipLost: this member stopped leading before it knew whether the
	// command was committed.
	ErrLeadershipLost = fmt.Errorf("lost the leadership, %w", ErrOutcomeUnknown)
	// ErrShutdown: the member is closing. The outcome of commands that were on
	// their way is unknown; their error says so too.
	ErrShutdown = errors.New("the keeper is stopping")
	// ErrBusy: Config.InflightMax commands are on their way. Nothing changed.
	ErrBusy = errors.New("too many commands are in progress; try again")
	// ErrTransfer: the leader could not pass on its leadership before its own removal. Raft gives
	// a transfer one election timeout, which a slow disk can exceed. No member was removed.
	ErrTransfer = errors.New("the leader must hand over before its removal; try again")
)

// applyError turns what raft says of a command into our errors. An error that
// we do not know leaves the outcome open.
func (s *Store) applyError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return s.notLeader()
	case errors.Is(err, raft.ErrLeadershipLost):
		return ErrLeadershipLost
	case errors.Is(err, raft.ErrRaftShutdown):
		return fmt.Errorf("%w, %w", ErrShutdown, ErrOutcomeUnknown)
	}
	return fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
}

// callError is applyError for calls that can be repeated without harm.
func (s *Store) callError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress),
		errors.Is(err, raft.ErrLeadershipLost):
		return s.notLeader()
	case errors.Is(err, raft.ErrRaftShutdown):
		return ErrShutdown
	}
	return err
}

// notLeader names the leader, unless that is this member, which then is just
// coming or going.
func (s *Store) notLeader() error {
	address, id := s.raft.LeaderWithID()
	if string(id) == s.cfg.ID {
		return ErrNotLeader{}
	}
	return ErrNotLeader{string(id), string(address)}
}

// await waits for a raft future no longer than ctx and this member last: raft
// does not answer all futures when it shuts down.
func (s *Store) await(ctx context.Context, f raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- f.Error() }() // ends when raft answers, at the latest with the process
	select {
	case err := <-done:
		return err
	case <-s.ctx.Done():
		return ErrShutdown
	case <-ctx.Done():
		return ctx.Err()
	}
}

// until waits until ok holds of a value, or this member closes.
func until[T comparable](ctx context.Context, s *Store, v *signal.Signal[T], ok func(T) bool) error {
	for {
		value, changed := v.Get()
		if ok(value) {
			return nil
		}
		select {
		case <-changed:
		case <-s.ctx.Done():
			return ErrShutdown
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
