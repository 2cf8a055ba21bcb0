package trust

import (
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/pki"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// standbyEvery is how often the keeper of a spare host asks for its role. A large fleet asks at most 50 times a second.
func standbyEvery(t *state.Trust) time.Duration {
	var every time.Duration
	for _, h := range t.Hosts {
		if h.Gateway == "" {
			every += 20 * time.Millisecond
		}
	}
	return max(time.Second, every)
}

// standbys are the last requests of the spare hosts' keepers, by token hash.
type standbys struct {
	mu    sync.Mutex
	asked map[string]standby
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
