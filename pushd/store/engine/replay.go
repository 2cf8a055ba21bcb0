package engine

import (
	"sync"

	"github.com/nats-io/nats-server/v2/server"
)

// replay follows a replica that has started after a crash. The server then cuts each stream back to its last Raft
// snapshot, for which it reads all blocks, and applies the log again. It runs meanwhile, but keeps the stream locked.
type replay struct {
	mu      sync.Mutex
	targets map[string]uint64 // by Raft group: the index that was committed when it was first seen, or 0 once that is applied
	phase   *openingPhase     // nil unless a replay is under way
}

// update reports whether a group may still be replaying. It reports progress only if a group is still behind at the
// second call, because a busy stream is always a little behind.
func (r *replay) update(groups map[string]server.RaftzGroup) (replaying bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	before, certain := r.targets, false
	r.targets = make(map[string]uint64, len(groups))
	for name, group := range groups {
		target, seen := before[name]
		if !seen {
			target = group.Committed
		}
		if group.Applied >= target {
			target = 0
		}
		r.targets[name] = target
		replaying, certain = replaying || target > 0, certain || target > 0 && seen
	}
	switch {
	case !certain:
		r.phase = nil
	case r.phase == nil:
		r.phase = &openingPhase{name: "replaying its Raft log", from: bytesRead()} // the streams have been cut back, so their size says nothing
	}
	return replaying
}

func (r *Replica) isReplaying() bool {
	groups := r.server.Raftz(&server.RaftzOptions{AccountFilter: globalAccount})
	return r.replay.update((*groups)[globalAccount])
}

// Replay describes the progress of a replay that the last call of Figures has found, or returns "".
func (r *Replica) Replay() string {
	r.replay.mu.Lock()
	defer r.replay.mu.Unlock()
	if r.replay.phase == nil {
		return ""
	}
	return r.replay.phase.String()
}
