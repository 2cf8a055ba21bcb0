package trust

import (
	"context"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/system/durable"
)

const (
	formerEvery = 3 * time.Second  // between two searches for the hosts from before a restore or recovery
	noticeLife  = 20 * time.Second // longer than a round in which every request times out
)

// secondFleet is what this keeper has seen of another fleet with the same credentials. A restored fleet
// stops the old one's nodes. A drill has no former hosts.
type secondFleet struct {
	mu         sync.Mutex
	former     []string
	restoredAt string
	noticed    time.Time
	superseded bool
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

// NoteRestored records that a restored copy of this fleet runs at an address. The notice proves little, so this keeper
// asks back, over a connection that its CA verifies, whether that copy takes this fleet's place.
func (s *Service) NoteRestored(ctx context.Context, address string, n *keeperapi.RestoredNotice) error {
	if _, known := s.cfg.State.Trust().HostByHash(n.Hash); !known {
		return refuse(keeperapi.CodeNotFound, "no host of this fleet has that token hash")
	}
	superseded := s.cfg.Identity.ReplacedAt(ctx, net.JoinHostPort(address, keeperapi.Port), n.Hash)
	s.second.mu.Lock()
	defer s.second.mu.Unlock()
	s.second.superseded = s.second.superseded || superseded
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

// Superseded reports whether a restored fleet has taken the place of this fleet's host with a token hash.
func (s *Service) Superseded(hash string) bool {
	_, known := s.cfg.State.Trust().HostByHash(hash)
	s.second.mu.Lock()
	defer s.second.mu.Unlock()
	return known && s.second.superseded
}

// Replaced reports whether a recovery or a restore has replaced the host with a token hash. A recovery is final as soon
// as it has made this keeper the only member, which can be long before it removes the host.
func (s *Service) Replaced(hash string) bool {
	t := s.cfg.State.Trust()
	replaced := slices.Contains(t.Replaced, hash)
	if record := s.cfg.State.Stores(); record != nil && record.Supersedes {
		replaced = replaced || slices.ContainsFunc(t.Former, func(h keeperapi.FormerHost) bool { return h.Hash == hash })
	}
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
