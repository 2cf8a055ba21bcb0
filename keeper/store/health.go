package store

import (
	"context"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// Health is what the leader knows of a member.
type Health struct {
	Known     bool
	OK        bool      // answers, follows this leader and keeps up: is at most lagMax entries behind, and moves
	Since     time.Time // since when OK is as it is
	LastIndex uint64    // up to which it had what the leader has committed, at the last answer
	Lag       uint64    // committed entries that it lacked
	Reason    string    // why not OK
	DiskFree  uint64    // bytes, as in Stats
}

// lagMax is how many entries a member may be behind and still count as keeping
// up: below what the leader sends in one go.
const lagMax = 256

// look is what the leader saw in one round.
type look struct {
	now       time.Time
	self      string // id of the leader
	committed uint64 // by the leader
	members   []seen
	stable    time.Duration
	votersMax int
	written   int // newest version of a command, see Machine
}

type seen struct {
	id     string
	voter  bool
	answer *reply // nil: none
}

// next is the whole rule: from what was known and what was seen to what is
// known and whom to promote, at most one. It is pure.
//
// A member without vote gets it when it has been OK for the stable time, the
// voters are fewer than votersMax, and with it a majority of the voters are OK:
// otherwise the change itself could not be committed.
func next(before map[string]Health, l look) (after map[string]Health, promote string) {
	after = map[string]Health{}
	voters, healthy := 0, 0
	for _, m := range l.members {
		h := judge(before[m.id], m, l)
		after[m.id] = h
		if m.voter {
			voters++
			if h.OK {
				healthy++
			}
		}
	}
	if voters >= l.votersMax || healthy+1 < (voters+1)/2+1 {
		return after, ""
	}
	for _, m := range l.members {
		h := after[m.id]
		if !m.voter && h.OK && l.now.Sub(h.Since) >= l.stable && (promote == "" || m.id < promote) {
			promote = m.id
		}
	}
	return after, promote
}

func judge(before Health, m seen, l look) Health {
	h := Health{Known: true, OK: true, Since: before.Since, LastIndex: before.LastIndex}
	if m.answer != nil {
		h.DiskFree = m.answer.DiskFree
	}
	switch r := m.answer; {
	case m.id == l.self:
		h.LastIndex = l.committed
	case r == nil:
		h.OK, h.Reason = false, "not responding"
	default:
		h.LastIndex = r.Committed // its log may also hold what no leader has committed
		if r.LeaderID != l.self {
			h.OK, h.Reason = false, "follows a different leader, or has no leader"
			h.Known = !before.Since.IsZero() // the first round can come before the news of the election
		}
		if max(r.Reads, 1) < l.written {
			h.OK, h.Reason = false, "its release is too old: upgrade it"
		}
	}
	h.Lag = l.committed - min(l.committed, h.LastIndex)
	stands := h.Lag > 0 && before.Lag > 0 && h.LastIndex == before.LastIndex
	if h.OK && (h.Lag > lagMax || stands) {
		h.OK, h.Reason = false, keeperapi.MemberBehind
	}
	if !h.OK && m.answer != nil && m.answer.Trouble != "" {
		h.Reason += "; disk error: " + m.answer.Trouble
	}
	if !before.Known || before.OK != h.OK {
		h.Since = l.now
	}
	return h
}

// lookAfter looks after the members while this one leads.
func (s *Store) lookAfter(ctx context.Context) {
	tick := time.NewTicker(s.cfg.Timing.Health)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		if s.State() != Leader {
			s.health.Store(nil)
			continue
		}
		before, look := s.healths(), s.look(ctx)
		after, promote := next(before, look)
		s.health.Store(&after)
		if promote == "" {
			continue
		}
		s.log.Info("member has caught up and can now vote", "id", promote)
		bounded, cancel := context.WithTimeout(ctx, s.cfg.Timing.RPC)
		if err := s.promote(bounded, promote, s.configIndex()); err != nil {
			s.log.Warn("cannot promote the member to voter", "id", promote, "err", err)
		}
		cancel()
	}
}

// healths is what next returned last, by member; nothing unless this one leads.
func (s *Store) healths() map[string]Health {
	if h := s.health.Load(); h != nil {
		return *h
	}
	return nil
}

// look asks all members how far they are.
func (s *Store) look(ctx context.Context) look {
	var addresses []string
	all := s.listed()
	for _, m := range all {
		addresses = append(addresses, m.Address)
	}
	answers, _ := s.ask(ctx, addresses) // who is silent is seen as such
	l := look{now: time.Now(), self: s.cfg.ID, committed: s.raft.CommitIndex(), stable: s.cfg.Timing.Stable, votersMax: s.cfg.VotersMax}
	l.written, _ = s.machine.machine.Versions()
	for _, m := range all {
		one := seen{id: m.ID, voter: m.Voter}
		if i := slices.IndexFunc(answers, func(r reply) bool { return r.ID == m.ID }); i >= 0 {
			one.answer = &answers[i]
		}
		l.members = append(l.members, one)
	}
	return l
}
