package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// Member is one entry of the configuration.
type Member struct {
	ID, Address string
	Voter       bool // others only receive; the leader promotes them once they keep up
	Leader      bool
	// Health is known on the leader only.
	Health Health
}

// Members returns the configuration as this member knows it. On a member that
// is cut off it may be old.
func (s *Store) Members() []Member {
	leader, _ := s.Leader()
	health, all := s.healths(), s.listed()
	for i := range all {
		all[i].Leader, all[i].Health = all[i].ID == leader, health[all[i].ID]
	}
	return all
}

// listed is the configuration.
func (s *Store) listed() []Member { return members(s.raft.GetConfiguration().Configuration()) }

func (s *Store) member(id string) (Member, bool) {
	all := s.listed()
	if i := slices.IndexFunc(all, func(m Member) bool { return m.ID == id }); i >= 0 {
		return all[i], true
	}
	return Member{}, false
}

func (s *Store) otherVoters() int {
	return len(slices.DeleteFunc(s.listed(), func(m Member) bool { return !m.Voter || m.ID == s.cfg.ID }))
}

// letIn makes the caller a member without vote, on the leader.
func (s *Store) letIn(ctx context.Context, c call) error {
	written, _ := s.machine.machine.Versions()
	switch {
	case s.raft.State() != raft.Leader:
		return s.notLeader()
	case c.ID == "" || len(c.ID) > idMax || c.Address == "":
		return errors.New("a member needs an id and an address")
	case c.Cluster != "" && c.Cluster != s.ident.cluster() && !c.Fresh:
		return errors.New("the joining member's state belongs to another cluster; join with an empty state directory")
	case written > max(c.Reads, 1):
		return fmt.Errorf("the cluster has commands of version %d, but this member supports only up to version %d; upgrade it to the release of the other members", written, max(c.Reads, 1))
	}
	known := s.listed()
	for _, m := range known {
		if m.ID != c.ID && m.Address == c.Address {
			return fmt.Errorf("member %s already uses the address %s; remove it first", m.ID, c.Address)
		}
	}
	old, in := s.member(c.ID)
	if !in && len(known) >= membersMax {
		return fmt.Errorf("the cluster already has the maximum of %d members", membersMax)
	}
	forgot := in && old.Voter && c.Fresh && c.Cluster != s.ident.cluster()
	if forgot { // and for whom it voted, too: out, then in again without vote
		s.log.Warn("a voting member came back with an empty state directory; it rejoins as a non-voting member", "id", c.ID)
		if err := s.Remove(ctx, c.ID); err != nil {
			return err
		}
	}
	if in && old.Address == c.Address && !forgot {
		return nil
	}
	if in && !forgot {
		return s.move(ctx, old, c.Address)
	}
	f := s.raft.AddNonvoter(raft.ServerID(c.ID), raft.ServerAddress(c.Address), 0, untilEnd(ctx))
	return s.callError(s.await(ctx, f))
}

// move notes a member's new address by taking it out and in again: raft 1.7.3
// reads an address that changes in place without a lock.
func (s *Store) move(ctx context.Context, m Member, address string) error {
	if err := s.Remove(ctx, m.ID); err != nil {
		return err
	}
	add := s.raft.AddNonvoter
	if m.Voter {
		add = s.raft.AddVoter // it knows for whom it voted
	}
	return s.callError(s.await(ctx, add(raft.ServerID(m.ID), raft.ServerAddress(address), 0, untilEnd(ctx))))
}

// refuseCopy refuses a caller that would take the place of a member that still runs, such as a copy of its disk.
func (s *Store) refuseCopy(c call) error {
	old, in := s.member(c.ID)
	moves := old.Address != c.Address
	ours := c.Cluster == s.ident.cluster()
	foreign := c.Cluster != "" && !ours && !c.Fresh // letIn names that cause
	if !in || foreign || !moves && (!c.Fresh || ours) {
		return nil
	}
	ctx, cancel := context.WithTimeout(s.ctx, s.cfg.Timing.RPC/4) // the caller also waits for noteMove and letIn
	defer cancel()
	r, err := s.link.call(ctx, old.Address, call{Kind: callStatus, ID: s.cfg.ID, Address: s.link.advertise})
	if err == nil && r.ID == c.ID && r.Address == old.Address && (moves || r.HasState) {
		s.silent.Delete(c.ID)
		return fmt.Errorf("the member %s is running at %s; if this keeper is a copy of it, stop the copy", c.ID, old.Address)
	}
	if err == nil || ctx.Err() == nil {
		s.silent.Delete(c.ID)
		return nil
	}
	// One timeout may only mean a busy machine.
	if since, _ := s.silent.LoadOrStore(c.ID, time.Now()); time.Since(since.(time.Time)) < 3*s.cfg.Timing.RPC {
		return fmt.Errorf("checking whether the member %s still runs at %s; try again", c.ID, old.Address)
	}
	return nil
}

// noteMove lets this member reach a caller at its new address until the configuration changes. Without the caller's
// vote, there may never be a leader to record that address.
// It refuses an address that does not lead to the caller. The caller would never learn that such an address was
// recorded, and so would not announce its return to the old one.
func (s *Store) noteMove(c call) error {
	old, in := s.member(c.ID)
	if !in || c.Fresh || c.Cluster != s.ident.cluster() || old.Address == c.Address {
		return nil
	}
	ctx, cancel := context.WithTimeout(s.ctx, s.cfg.Timing.RPC)
	defer cancel()
	r, err := s.link.call(ctx, c.Address, call{Kind: callStatus, ID: s.cfg.ID, Address: s.link.advertise})
	if err == nil && r.ID != c.ID {
		err = fmt.Errorf("member %s already uses the address", r.ID)
	}
	if err != nil {
		return fmt.Errorf("cannot reach %s at its new address %s: %w; correct the address or the firewall", c.ID, c.Address, err)
	}
	s.link.moved.Store(old.Address, c.Address)
	return nil
}

// configIndex is that of the last configuration which is known to be committed.
func (s *Store) configIndex() uint64 {
	index := s.machine.config.Load()
	if snaps, err := s.disk.snaps.List(); err == nil && len(snaps) > 0 {
		index = max(index, snaps[0].ConfigurationIndex)
	}
	return index
}

// promote gives a member its vote, unless there is a later configuration than
// that at config: the member may be about to leave.
func (s *Store) promote(ctx context.Context, id string, config uint64) error {
	m, ok := s.member(id)
	if !ok {
		return fmt.Errorf("no member is named %q", id)
	}
	f := s.raft.AddVoter(raft.ServerID(id), raft.ServerAddress(m.Address), config, untilEnd(ctx))
	return s.callError(s.await(ctx, f))
}

// ErrOldMember says that a command is too new for one of the members.
var ErrOldMember = errors.New("not all members support this command")

// Readable returns nil on the leader when all members read commands of the
// version. The first one makes it so for good: who reads less is not let in.
func (s *Store) Readable(ctx context.Context, version int) error {
	if written, _ := s.machine.machine.Versions(); version <= written {
		return nil
	}
	if s.raft.State() != raft.Leader {
		return s.notLeader()
	}
	for _, m := range s.look(ctx).members {
		if m.answer == nil {
			return fmt.Errorf("%w: %s is not responding; start it, or remove it", ErrOldMember, m.id)
		}
		if max(m.answer.Reads, 1) < version {
			return fmt.Errorf("%w: %s runs an older release; upgrade it first", ErrOldMember, m.id)
		}
	}
	return nil
}

// Remove takes a member out of the configuration, on the leader. A leader that
// is asked to remove itself hands over and returns ErrNotLeader: the next one
// can do it. The last voter cannot be removed.
func (s *Store) Remove(ctx context.Context, id string) error {
	if s.raft.State() != raft.Leader {
		return s.notLeader()
	}
	_, ok := s.member(id)
	switch {
	case !ok:
		return fmt.Errorf("no member is named %q", id)
	case id == s.cfg.ID && s.otherVoters() == 0:
		return fmt.Errorf("%s is the last voter and cannot be removed", id)
	case id == s.cfg.ID:
		if err := s.Transfer(ctx, ""); err != nil {
			return fmt.Errorf("%w (%v)", ErrTransfer, err)
		}
		return s.notLeader()
	}
	return s.callError(s.await(ctx, s.raft.RemoveServer(raft.ServerID(id), 0, untilEnd(ctx))))
}

// Transfer hands the leadership to the voter id, or with "" to the one that is
// furthest, and returns when this member sees the new leader. Commands that
// come meanwhile are refused with ErrNotLeader; those on their way are
// committed first.
func (s *Store) Transfer(ctx context.Context, id string) error {
	s.transfers.Lock()
	defer s.transfers.Unlock()
	if s.raft.State() != raft.Leader {
		return s.notLeader()
	}
	if id == s.cfg.ID {
		return nil
	}
	start := func() raft.Future { return s.raft.LeadershipTransfer() }
	if id != "" {
		m, ok := s.member(id)
		if !ok || !m.Voter {
			return fmt.Errorf("no voter is named %q", id)
		}
		start = func() raft.Future {
			return s.raft.LeadershipTransferToServer(raft.ServerID(id), raft.ServerAddress(m.Address))
		}
	}
	if err := s.await(ctx, start()); err != nil {
		return fmt.Errorf("transfer leadership: %w", err)
	}
	// The new leader says so within an election timeout.
	ctx, cancel := context.WithTimeout(ctx, 2*s.cfg.Timing.Election+time.Second)
	defer cancel()
	if err := until(ctx, s, &s.lead, func(l Leadership) bool { return l.ID != "" && l.ID != s.cfg.ID }); err != nil {
		return fmt.Errorf("transfer leadership: no new leader was elected: %w", err)
	}
	return nil
}

// configured notes that this member is in a committed configuration.
func (s *Store) configured(c raft.Configuration) {
	s.link.moved.Clear()
	s.silent.Clear()
	if slices.ContainsFunc(c.Servers, func(m raft.Server) bool { return string(m.ID) == s.cfg.ID }) {
		if err := s.ident.change(func(d *identityData) { d.Joined = true }); err != nil {
			s.log.Error("cannot record that this member has joined", "err", err)
		}
	}
}
