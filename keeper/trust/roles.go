package trust

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/keeper/roles"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// hostsEvery is how often the leader takes a step for the hosts.
const hostsEvery = 500 * time.Millisecond

// outlook is the leader's latest view of the hosts. It is never changed.
type outlook struct {
	fleet *roles.Fleet
	step  roles.Step
}

// Fleet gathers the facts for package roles. Only the leader has them. The caller holds LockHosts.
func (s *Service) Fleet() *roles.Fleet {
	f, t := s.cfg.Sessions.Fleet(), s.cfg.State.Trust()
	f.Raft = s.cfg.Member.Status().Members
	f.Resting = s.holders.Update(f.Record, time.Now())
	f.Leaving = t.Leaving()
	f.Keepers, f.Standby, f.Staying = map[string]bool{}, map[string]bool{}, map[string]bool{}
	for name, h := range t.Hosts {
		d, leaving := t.Departure(name)
		f.Keepers[name] = h.Keeper
		f.Staying[name] = leaving && !d.Remove
		_, f.Standby[name] = s.standbys.running(h.Hash)
	}
	return f
}

// KeepHosts moves roles, carries out recorded removals and retires gateways, until ctx ends. The leader calls it.
func (s *Service) KeepHosts(ctx context.Context) {
	defer s.outlook.Store(nil)
	absent := roles.Absences{}
	failed := ""
	for wait := 2 * standbyEvery(s.cfg.State.Trust()); ; wait = hostsEvery { // the spares must first find this leader
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
		err := s.stepHosts(ctx, absent)
		if err != nil && ctx.Err() == nil && err.Error() != failed {
			failed = err.Error()
			s.cfg.Log.Warn("cannot change the roles of the hosts; retrying", "err", err)
		}
	}
}

// LockHosts makes a check of the hosts and the change that follows from it atomic.
func (s *Service) LockHosts() (unlock func()) {
	s.changing.Lock()
	return s.changing.Unlock
}

func (s *Service) stepHosts(ctx context.Context, absent roles.Absences) error {
	if len(s.cfg.State.Trust().Hosts) == 0 {
		return nil
	}
	if s.isRecovering() { // a recovery needs this keeper to stay alone
		return nil
	}
	defer s.LockHosts()()
	f, before := s.Fleet(), s.outlook.Load()
	step := roles.Next(f)
	var err error
	// A removal waits for one round, so that a command that is watching can make it, and gets the response.
	if step.Remove == "" || before != nil && before.step.Remove == step.Remove {
		err = s.take(ctx, step)
	}
	if err != nil && step.Remove != "" && !isTransient(err) {
		step.Blocked = map[string]string{step.Remove: err.Error()}
	}
	s.outlook.Store(&outlook{f, step})
	return errors.Join(err, s.retireGateways(ctx, f, absent))
}

// isRecovering reports whether pushctl recover is at work on this host.
func (s *Service) isRecovering() bool {
	_, err := os.Stat(s.cfg.Identity.Path(identity.SurvivorFile))
	return err == nil
}

func hasCode(err error, codes ...keeperapi.Code) bool {
	no, refused := errors.AsType[*keeperapi.Error](err)
	return refused && slices.Contains(codes, no.Code)
}

func isTransient(err error) bool {
	return hasCode(err, keeperapi.CodeNoLeader, keeperapi.CodeNotLeader, keeperapi.CodeBusy, keeperapi.CodeUnknownState)
}

func (s *Service) take(ctx context.Context, step roles.Step) error {
	t := s.cfg.State.Trust()
	switch {
	case step.Promote != "":
		by := Caller{Why: "the fleet has too few keepers"}
		if leaving := t.Leaving(); len(leaving) > 0 {
			by.Why = "to remove " + strings.Join(leaving[:min(len(leaving), keeperapi.FleetKeepers)], ", ")
		}
		if err := s.noteSuccessor(ctx, t.Hosts[step.Promote].Hash); err != nil {
			return err
		}
		return s.commit(ctx, by, state.OpPromote, state.Promotion{Hash: t.Hosts[step.Promote].Hash})
	case step.Members != nil:
		roster := t.Roster
		roster.Members = nil
		for _, name := range step.Members {
			roster.Members = append(roster.Members, t.Hosts[name].Hash)
		}
		return s.record(ctx, Caller{}, roster, "")
	case step.Record != nil:
		return s.cfg.Sessions.MoveReplica(ctx, step.Record, "", "")
	case step.Remove != "":
		return s.finishRemoval(ctx, step.Remove)
	}
	return nil
}

// record commits a roster. The caller holds LockHosts.
func (s *Service) record(ctx context.Context, by Caller, roster state.Roster, audit string) error {
	defer s.cfg.Sessions.TrustChanged()
	return s.commit(ctx, by, state.OpDocument, state.RosterDocument(roster, audit))
}

// DescribeHosts adds the hosts to this keeper's status.
func (s *Service) DescribeHosts(out *keeperapi.Status) {
	states, o := s.cfg.State.HostStates(), s.outlook.Load()
	out.Hosts = len(s.cfg.State.Trust().States())
	for _, name := range slices.Sorted(maps.Keys(states)) {
		h := keeperapi.HostStatus{Name: name, State: states[name]}
		switch {
		case o == nil:
		case h.State == keeperapi.HostSpare && o.fleet.Standby[name] && o.fleet.Connected(name):
			out.Spares = append(out.Spares, name)
		case h.State == keeperapi.HostMember:
			h.Successor = cmp.Or(roles.Successors(o.fleet, name))
		case h.State == keeperapi.HostLeaving:
			h.Pending = cmp.Or(o.step.Pending...)
			h.Blocked = o.step.Blocked[name]
		}
		out.HostStates = append(out.HostStates, h)
	}
	out.UsesGateways = s.cfg.State.Trust().UsesGateways(s.cfg.Now())
	for _, token := range s.cfg.State.GatewayTokens(s.cfg.Now()) {
		out.GatewayTokenExpires = max(out.GatewayTokenExpires, token.Expires)
	}
}
