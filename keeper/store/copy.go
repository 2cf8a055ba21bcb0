package store

import (
	"context"
	"time"
)

// watchForOriginal calls Config.Copied if another process responds with this member's ID at this member's recorded
// address. The leader sends its log to that address, so only a member without a leader has to check.
func (s *Store) watchForOriginal(ctx context.Context) {
	for {
		select {
		case <-time.After(s.cfg.Timing.RPC):
		case <-ctx.Done():
			return
		}
		if leader, _ := s.Leader(); leader != "" {
			continue
		}
		address := s.link.advertise
		if me, in := s.member(s.cfg.ID); in {
			address = me.Address
		}
		if s.originalRunsAt(ctx, address) {
			s.cfg.Copied(address)
			return
		}
	}
}

func (s *Store) originalRunsAt(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timing.RPC)
	defer cancel()
	r, err := s.link.call(ctx, address, call{Kind: callStatus, ID: s.cfg.ID, Address: s.link.advertise})
	return err == nil && r.ID == s.cfg.ID && r.Process != s.process
}
