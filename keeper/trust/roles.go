package trust

import (
	"context"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/identity"
	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/pki"
	"github.com/pushfleet/pushfleet/keeper/roles"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// standbyEvery is how often the keeper of a spare host asks for its role. A large fleet asks at most 50 times a second.
func standbyEvery(t *state.Trust) time.Duration {
	return max(time.Second, time.Duration(len(t.Hosts))*20*time.Millisecond)
}

// standbys are the last requests of the spare hosts' keepers, by token hash.
type standbys struct {
	mu    sync.Mutex
	asked map[string]standby
	// promoting is held from the choice of a host until its promotion is committed.
	promoting sync.Mutex
}

type standby struct {
	until time.Time // it counts as running
	has   uint64    // the installed revision
}

func (s *standbys) note(hash string, has uint64, every time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.asked == nil || len(s.asked) > 2*keeperapi.PeersMax { // removed hosts have piled up
		s.asked = map[string]standby{}
	}
	s.asked[hash] = standby{time.Now().Add(3 * every), has}
}

func (s *standbys) running(hash string) (has uint64, running bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.asked[hash].has, time.Now().Before(s.asked[hash].until)
}

// renewStandby gives a certificate only to a host with the keeper's role, because it opens the Raft log with the CA's key.
func (s *Service) renewStandby(t *state.Trust, host state.Host, r *keeperapi.RenewRequest, leads bool) (_ *keeperapi.Bundle, err error) {
	out := bundle(t)
	out.Stale, out.AskAfterMS = !leads, standbyEvery(t).Milliseconds()
	s.standbys.note(host.Hash, r.Have, standbyEvery(t))
	if host.Keeper && leads {
		out.BackupPassphrase = s.backupPassphrase()
		out.Cert, err = pki.Issue(t.CA.Current, host.Applicant, keeperapi.PartKeeper, s.cfg.Now().Go())
	}
	return &out, err
}

// hosts gathers the facts for package roles.
func (s *Service) hosts(t *state.Trust, members []keeperapi.Member) []roles.Host {
	hosts := s.cfg.Sessions.Hosts()
	for i, h := range hosts {
		_, hosts[i].Standby = s.standbys.running(t.Hosts[h.Name].Hash)
		hosts[i].Voter = slices.ContainsFunc(members, func(m keeperapi.Member) bool { return m.ID == h.Name && m.Voter })
	}
	return hosts
}

// Spares counts the hosts that are not shadows, and names those that could take over a keeper.
func (s *Service) Spares() (hosts int, spares []string) {
	all := s.hosts(s.cfg.State.Trust(), nil)
	return len(all), roles.Spares(all)
}

// Successor returns the spare host that would take over the keeper of a host, or "".
func (s *Service) Successor(leaving string) string {
	t := s.cfg.State.Trust()
	if !t.Hosts[leaving].Keeper {
		return ""
	}
	return roles.Promote(s.hosts(t, nil), leaving)
}

// HandOverKeeper records the result of roles.Promote, and returns the steps that are pending.
func (s *Service) HandOverKeeper(ctx context.Context, by Caller, leaving string) ([]string, error) {
	s.standbys.promoting.Lock()
	defer s.standbys.promoting.Unlock()
	if _, err := os.Stat(s.cfg.Identity.Path(identity.SurvivorFile)); err == nil { // a recovery needs this keeper to stay alone
		return nil, nil
	}
	t := s.cfg.State.Trust()
	hosts := s.hosts(t, s.cfg.Member.Status().Members)
	if next := roles.Promote(hosts, leaving); next != "" {
		if leaving != "" {
			by.Why = "to remove " + leaving // the removal itself records the operator's reason
		}
		if err := s.commit(ctx, by, state.OpPromote, state.Promotion{Hash: t.Hosts[next].Hash}); err != nil {
			return nil, err
		}
	}
	return roles.Pending(hosts, leaving), nil
}

// KeepKeepers promotes spare hosts while the fleet has too few keepers, until ctx ends. The leader calls it.
func (s *Service) KeepKeepers(ctx context.Context) {
	for failed := ""; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Second):
		}
		t := s.cfg.State.Trust()
		if keepers := len(t.Keepers()); keepers >= min(keeperapi.FleetKeepers, len(t.Hosts)) {
			continue
		}
		_, err := s.HandOverKeeper(ctx, Caller{Why: "the fleet has too few keepers"}, "")
		if err != nil && ctx.Err() == nil && err.Error() != failed {
			failed = err.Error()
			s.cfg.Log.Warn("cannot give a spare host a keeper; retrying", "err", err)
		}
	}
}
