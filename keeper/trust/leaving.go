package trust

import (
	"cmp"
	"context"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/storeplan"
	"github.com/pushfleet/pushfleet/keeper/roles"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// Leave gives a member or spare the state leaving. With remove, the leader removes it once its roles have moved, and
// revokes the API token named token. The caller holds LockHosts.
func (s *Service) Leave(ctx context.Context, by Caller, name string, remove bool, token string) error {
	t := s.cfg.State.Trust()
	old, leaving := t.Departure(name)
	d := state.Departure{Hash: t.Hosts[name].Hash, Remove: remove || old.Remove, Token: cmp.Or(token, old.Token),
		Who: by.Who, From: by.From, Why: cmp.Or(by.Why, old.Why), Successors: old.Successors}
	if leaving && d.Remove == old.Remove && d.Token == old.Token {
		return nil
	}
	roster := withoutDeparture(t, name)
	roster.Leaving = append(roster.Leaving, d)
	return s.record(ctx, by, roster, "begin the removal of "+name)
}

// noteSuccessor adds a host that is about to get a keeper to the removals in progress. The caller holds LockHosts.
func (s *Service) noteSuccessor(ctx context.Context, hash string) error {
	roster, changed := withoutDeparture(s.cfg.State.Trust(), ""), false
	for i, d := range roster.Leaving {
		if !slices.Contains(d.Successors, hash) {
			roster.Leaving[i].Successors = append(slices.Clone(d.Successors), hash)
			changed = true
		}
	}
	if !changed {
		return nil
	}
	return s.record(ctx, Caller{}, roster, "")
}

// Stay undoes Leave. If that would make four keepers, the host's successor leaves instead. It cannot become a spare
// again, because its disk has the CA's key.
func (s *Service) Stay(ctx context.Context, by Caller, name string) error {
	defer s.LockHosts()()
	t := s.cfg.State.Trust()
	if no := t.Refuses(name); no != nil {
		return refuse(keeperapi.CodePreflight, "it is too late to cancel the removal: %s", no.Message)
	}
	d, leaving := t.Departure(name)
	if !leaving {
		return refuse(keeperapi.CodePreflight, "no leaving host is named %.128q: see pushctl nodes", name)
	}
	roster, audit, others := withoutDeparture(t, name), "cancel the removal of "+name, stayingKeepers(t)
	if !t.Hosts[name].Keeper || len(others) < keeperapi.FleetKeepers || s.isRecovering() { // a recovery removes the others
		return s.record(ctx, by, roster, audit)
	}
	for _, hash := range slices.Backward(d.Successors) {
		if successor, stays := others[hash]; stays {
			roster.Leaving = append(roster.Leaving, state.Departure{Hash: hash, Remove: true, Who: by.Who, From: by.From, Why: name + " stays"})
			return s.record(ctx, by, roster, audit+", and begin the removal of its successor "+successor)
		}
	}
	return refuse(keeperapi.CodePreflight, "the fleet has enough keepers without %s: to keep it, first run pushctl nodes remove for another host with a keeper", name)
}

// stayingKeepers returns the names of the hosts that have a keeper and are not leaving, by token hash.
func stayingKeepers(t *state.Trust) map[string]string {
	names := map[string]string{}
	for name, h := range t.Hosts {
		if _, leaving := t.Departure(name); h.Keeper && !leaving {
			names[h.Hash] = name
		}
	}
	return names
}

// withoutDeparture also leaves out the removals that have finished.
func withoutDeparture(t *state.Trust, name string) state.Roster {
	roster := t.Roster
	roster.Leaving = slices.DeleteFunc(slices.Clone(roster.Leaving), func(d state.Departure) bool {
		h, joined := t.HostByHash(d.Hash)
		return !joined || h.Name == name
	})
	return roster
}

// HandOver moves the roles of a node, and returns what that waits for. With recorded, the host must be leaving already.
func (s *Service) HandOver(ctx context.Context, by Caller, name string, recorded bool) (*keeperapi.HandOver, error) {
	defer s.LockHosts()()
	t := s.cfg.State.Trust()
	switch state := t.States()[name]; {
	case state == "" && t.Removed[name].Hash == "":
		return s.handOverReplica(ctx, by, name)
	case state != keeperapi.HostMember && state != keeperapi.HostSpare:
	case recorded:
		return nil, refuse(keeperapi.CodePreflight, "the removal was cancelled: see pushctl keeper audit")
	default:
		if err := s.Leave(ctx, by, name, false, ""); err != nil {
			return nil, err
		}
	}
	if s.outlook.Load() == nil {
		return &keeperapi.HandOver{Pending: []string{"the keepers are looking for spare hosts"}}, nil
	}
	step := roles.Next(s.Fleet())
	out := &keeperapi.HandOver{Pending: append([]string{}, step.Pending...), Blocked: step.Blocked[name]}
	if step.Remove != "" && step.Remove != name {
		out.Pending = append(out.Pending, step.Remove+" is being removed")
	}
	return out, nil
}

// handOverReplica takes one step for a node that was set up by hand, and so has no recorded state.
func (s *Service) handOverReplica(ctx context.Context, by Caller, name string) (*keeperapi.HandOver, error) {
	f := s.cfg.Sessions.Fleet()
	next, pending := storeplan.HandOver(f.Record, &f.Fleet, name)
	if next == f.Record {
		return &keeperapi.HandOver{Pending: pending}, nil
	}
	return &keeperapi.HandOver{Pending: pending}, s.cfg.Sessions.MoveReplica(ctx, next, by.Who, by.Why)
}

func (s *Service) finishRemoval(ctx context.Context, name string) error {
	d, _ := s.cfg.State.Trust().Departure(name)
	if !s.cfg.State.HasToken(d.Token) {
		d.Token = ""
	}
	out, err := s.Remove(ctx, Caller{Who: d.Who, From: d.From, Why: d.Why}, state.Removal{Node: name, Token: d.Token}, false)
	if err == nil {
		s.cfg.Log.Info("removed a leaving host", "host", name, "warnings", out.Warnings)
	}
	return err
}
