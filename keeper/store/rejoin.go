package store

import (
	"context"
	"time"
)

// stayMember makes this member part of a cluster. With Config.Rejoin it then asks to be let in
// whenever it stays without a leader, because a removed member does not always learn of its
// removal. The leader ignores the request of a member that is still listed.
func (s *Store) stayMember(ctx context.Context) {
	s.form(ctx)
	if !s.cfg.Rejoin {
		return
	}
	tick := time.NewTicker(s.cfg.Timing.RPC)
	defer tick.Stop()
	for leaderless := 0; ; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		if id, _ := s.Leader(); id != "" {
			leaderless = 0
		} else if leaderless++; leaderless > 1 { // an election, or a stop after a removal, is over sooner
			s.log.Debug("requested readmission to the cluster", "result", s.join(ctx))
		}
	}
}
