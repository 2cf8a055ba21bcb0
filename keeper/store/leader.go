package store

import (
	"context"
	"errors"
	"net"

	"github.com/hashicorp/raft"
)

// Role is what a member is at the moment.
type Role string

const (
	Follower  Role = "follower"
	Candidate Role = "candidate"
	Leader    Role = "leader"
	Stopped   Role = "stopped"
)

// Leadership says who leads, as far as this member knows.
type Leadership struct {
	ID, Address string // empty: nobody known
	Self        bool   // this member leads and knows it
	Term        uint64
}

// State returns the role of this member.
func (s *Store) State() Role {
	switch s.raft.State() {
	case raft.Leader:
		return Leader
	case raft.Candidate:
		return Candidate
	case raft.Follower:
		return Follower
	}
	return Stopped
}

// Leader returns the leader that this member knows; both are empty without one.
func (s *Store) Leader() (id, address string) {
	a, i := s.raft.LeaderWithID()
	return string(i), string(a)
}

// follows tells whether this member already follows a leader in its term.
func (s *Store) follows(leader raft.ServerID, term uint64) bool {
	_, known := s.raft.LeaderWithID()
	return known == leader && s.raft.State() == raft.Follower && s.raft.CurrentTerm() == term
}

// Leadership returns who leads and a channel that is closed when that changes.
// Changes that follow each other quickly may be seen as one.
func (s *Store) Leadership() (Leadership, <-chan struct{}) { return s.lead.Get() }

// watchLeader keeps s.lead. An observation only says that something changed, so
// that one may be dropped when another waits.
func (s *Store) watchLeader() {
	events := make(chan raft.Observation, 1)
	o := raft.NewObserver(events, false, func(o *raft.Observation) bool {
		switch o.Data.(type) {
		case raft.LeaderObservation, raft.RaftState:
			return true
		}
		return false
	})
	s.raft.RegisterObserver(o)
	s.spawn(func(ctx context.Context) {
		defer s.raft.DeregisterObserver(o)
		for {
			s.noteLeader()
			select {
			case <-events:
			case <-ctx.Done():
				return
			}
		}
	})
}

func (s *Store) noteLeader() {
	before, _ := s.lead.Get()
	l := Leadership{Self: s.raft.State() == raft.Leader, Term: s.raft.CurrentTerm()}
	l.ID, l.Address = s.Leader()
	if !s.lead.Set(l) {
		return
	}
	if l.Self && (!before.Self || before.Term != l.Term) {
		s.elections.Add(1)
	}
	if l.ID != before.ID {
		s.log.Info("leader", "id", l.ID, "address", l.Address, "term", l.Term)
	}
}

// Streams returns where streams arrive that other members open with
// DialLeader: what comes in is plain bytes, of a member of the same cluster.
// It is the same listener at each call and ends with the store; closing it
// refuses further streams and leaves open ones alone. One that is not accepted
// within 5 s is closed.
func (s *Store) Streams() net.Listener { return s.link.api }

// DialLeader opens a stream to the leader's Streams over the members' own
// link. Errors are of the kind ErrNotLeader when nobody leads, ErrShutdown, or
// the network's; after any of them nobody has read from the stream. A leader
// must not dial itself: ask Leadership before.
func (s *Store) DialLeader(ctx context.Context) (net.Conn, error) {
	l, _ := s.Leadership()
	switch {
	case s.ctx.Err() != nil:
		return nil, ErrShutdown
	case l.ID == "":
		return nil, ErrNotLeader{}
	case l.ID == s.cfg.ID:
		return nil, errors.New("cannot open a connection to the leader, because this member is itself the leader")
	}
	return s.link.dialAPI(ctx, l.Address)
}
