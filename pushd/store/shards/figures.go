package shards

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/manager"
)

// Disk is manager.Manager.Disk.
func (s *Store) Disk() *pushdapi.StoreDisk { return s.Main().Disk() }

// StartFigures is manager.Manager.StartFigures. The result describes the node's own shard, with the
// counters and problems of all shards.
func (s *Store) StartFigures() func(context.Context) (manager.Figures, time.Duration) {
	l := s.Layout()
	var results []func(context.Context) (manager.Figures, time.Duration)
	for _, one := range l.shards {
		results = append(results, one.StartFigures())
	}
	return func(ctx context.Context) (all manager.Figures, age time.Duration) {
		parts := make([]manager.Figures, len(results))
		for i, result := range results {
			var old time.Duration
			parts[i], old = result(ctx)
			age = max(age, old)
		}
		own, added := l.Find(s.c.Node.Shard)
		if all = parts[own]; len(parts) > 1 {
			all = l.merge(parts, own)
		}
		if !added && all.Inbox != nil { // so that the node does not count as a spare of the main shard
			all.Inbox = new(*all.Inbox)
			all.Inbox.Shard, all.Inbox.State = s.c.Node.Shard, nil
		}
		all.Problems = s.addPlacementProblem(l, all.Problems)
		return all, age
	}
}

// merge leaves the parts unchanged, because a manager returns them again while its disk is slow.
func (l *Layout) merge(parts []manager.Figures, own store.Shard) manager.Figures {
	all := manager.Figures{Engine: parts[own].Engine, Inbox: &pushdapi.Inbox{}}
	if parts[own].Inbox != nil {
		*all.Inbox = *parts[own].Inbox
	}
	sum := all.Inbox
	sum.Shard, sum.DroppedBy = l.shards[own].name, map[string]uint64{}
	for i, part := range parts {
		name, b := l.Name(store.Shard(i)), part.Inbox
		for _, p := range part.Problems {
			if p.Code != pushdapi.ProblemStoreDamaged || store.Shard(i) == own { // each manager sees the node's replica
				all.Problems = addProblem(all.Problems, p.Code, "shard "+name+": "+p.Message)
			}
		}
		if sum.Shards = append(sum.Shards, pushdapi.ShardAccess{Name: name}); b == nil {
			continue
		}
		sum.Shards[i].Ready, sum.Shards[i].Forwarder = b.Ready, b.Forwarder
		for reason, n := range b.DroppedBy {
			sum.DroppedBy[reason] += n
		}
		if store.Shard(i) != own {
			pushdapi.InboxCounters.Add(sum, b)
			sum.Waiting += b.Waiting
			sum.ReadWaitSeconds = max(sum.ReadWaitSeconds, b.ReadWaitSeconds)
		}
	}
	return all
}

// addProblem keeps one problem per code.
func addProblem(all []pushdapi.Problem, code, message string) []pushdapi.Problem {
	all = slices.Clone(all)
	if i := slices.IndexFunc(all, func(p pushdapi.Problem) bool { return p.Code == code }); i >= 0 {
		all[i].Message += "; " + message
		return all
	}
	return append(all, pushdapi.Problem{Code: code, Message: message})
}

func (s *Store) addPlacementProblem(l *Layout, all []pushdapi.Problem) []pushdapi.Problem {
	if r := l.placement.Moving(); l.moving != "" && time.Since(time.UnixMilli(int64(r.Since))) > s.Patience() {
		all = addProblem(all, pushdapi.ProblemStoreUnavailable,
			fmt.Sprintf("stored messages to %q are refused until their move to the shard %s ends: if pushctl shards place is not running, run it again, or pushctl shards cancel", r.Prefix, r.Shard))
	}
	if peers := s.c.Peers; peers != nil && peers.KeepersBehind() {
		all = addProblem(all, pushdapi.ProblemStoreUnavailable,
			"the keepers have lost shards or placed prefixes that this node still uses, so a new node would use the wrong shard: restore the latest backup of the keepers")
	}
	return all
}
