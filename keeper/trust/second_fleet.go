package trust

import (
	"context"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/durable"
	"github.com/pushfleet/pushfleet/internal/identity"
	"github.com/pushfleet/pushfleet/internal/keeperapi"
)

const (
	formerEvery = 3 * time.Second
	noticeLife  = 20 * time.Second // longer than a round in which every request times out
)

// secondFleet is what this keeper has seen of another fleet with the same credentials. After a restore, neither
// fleet stops the other, because only the operator knows whether the restore is a drill.
type secondFleet struct {
	mu         sync.Mutex
	former     []string
	restoredAt string
	noticed    time.Time
}

// WatchFormer looks for the hosts from before a restore or recovery, and tells them of this fleet, until ctx ends.
func (s *Service) WatchFormer(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(formerEvery):
		}
		t := s.cfg.State.Trust()
		var own [][]byte
		for _, h := range t.Hosts {
			own = append(own, h.KeeperKey, h.NodeKey)
		}
		running := identity.FormerRunning(ctx, t.Former, t.CA.Current, own)
		s.second.mu.Lock()
		before := s.second.former
		s.second.former = running
		s.second.mu.Unlock()
		if len(running) == 0 {
			continue
		}
		if !slices.Equal(before, running) {
			s.cfg.Log.Error("hosts from before the restore or recovery run as a second fleet: see pushctl status", "hosts", running)
		}
		identity.NotifyFormer(ctx, t.Former)
	}
}

// NoteRestored records that a restored copy of this fleet runs at an address.
func (s *Service) NoteRestored(address string, n *keeperapi.RestoredNotice) error {
	if _, known := s.cfg.State.Trust().HostByHash(n.Hash); !known {
		return refuse(keeperapi.CodeNotFound, "no host of this fleet has that token hash")
	}
	s.second.mu.Lock()
	defer s.second.mu.Unlock()
	if time.Since(s.second.noticed) > noticeLife {
		s.cfg.Log.Error("a restored copy of this fleet runs as a second fleet: see pushctl status", "address", address)
	}
	s.second.restoredAt, s.second.noticed = address, time.Now()
	return nil
}

// HostProblems returns this keeper's own view.
func (s *Service) HostProblems() keeperapi.HostProblems {
	p := keeperapi.HostProblems{WithoutNode: s.withoutNode()}
	s.second.mu.Lock()
	defer s.second.mu.Unlock()
	p.FormerRunning = s.second.former
	if time.Since(s.second.noticed) <= noticeLife {
		p.RestoredAt = s.second.restoredAt
	}
	return p
}

// Replaced reports whether pushctl recover has replaced the host with a token hash. That is final as soon as the
// recovery has made this keeper the only member, which can be long before it removes the host.
func (s *Service) Replaced(hash string) bool {
	t := s.cfg.State.Trust()
	replaced := slices.Contains(t.Replaced, hash)
	if _, err := os.Stat(s.cfg.Identity.Path(identity.SurvivorFile)); err != nil || s.cfg.Identity == "" {
		return replaced
	}
	host, _ := t.HostByHash(hash)
	self := s.cfg.Member.Status()
	if !replaced && (!host.Keeper || host.Name == self.ID || len(self.Members) != 1) {
		return false
	}
	s.second.mu.Lock() // for the file
	defer s.second.mu.Unlock()
	if err := durable.WriteFile(s.cfg.Identity.Path(identity.ReturnedFile), nil, 0o600); err != nil {
		s.cfg.Log.Warn("cannot record that a lost host has returned", "err", err)
	}
	return true
}
