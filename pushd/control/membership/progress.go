package membership

import (
	"context"
	"time"

	"github.com/pushfleet/pushfleet/internal/timing/pulse"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
)

// Messages is the node's access to the messages of its own shard.
type Messages interface {
	// OwnPosition changes when a message is stored.
	OwnPosition() uint64
	// AwaitComplete returns once the replica has taken part in a commit, and has all messages from before it.
	AwaitComplete(ctx context.Context, replica *engine.Replica) error
}

// completeMax limits one attempt of Messages.AwaitComplete.
const completeMax = 10 * time.Second

// SetMessages must be called before Start on a node of a fleet.
func (m *Member) SetMessages(messages Messages) { m.supervisor.messages = messages }

// reportProgress is a User that keeps the keepers' knowledge of the open store current.
func (s *supervisor) reportProgress(e *engine.Engine) (end func(context.Context)) {
	var tasks []func(context.Context)
	if s.with.copies > 0 {
		tasks = append(tasks, func(ctx context.Context) { s.reportComplete(ctx, e.Replica) })
	}
	if s.with.copies > 1 || s.with.copies == 0 && s.isUnreadable() {
		dir := s.dir.currentLabel().Dir
		tasks = append(tasks, func(ctx context.Context) { s.reportDamage(ctx, dir, s.replica) })
	}
	return startTasks(tasks...)
}

// reportDamage asks the keepers for a new copy of a damaged replica, for as long as the other two can supply it.
func (s *supervisor) reportDamage(ctx context.Context, dir string, r replica) {
	defer s.dir.setRebuild(dir, false)
	for {
		select {
		case <-ctx.Done():
			return
		case <-pulse.After(engineCheck):
		}
		others, _ := s.peers.Others()
		wanted := r.CanBeRebuilt(ctx) && others.Current
		s.dir.setRebuild(dir, wanted)
		if wanted {
			s.wake()
		}
	}
}

// reportComplete tells the keepers when this replica has caught up; see keeperapi.StoreOffer.Complete.
func (s *supervisor) reportComplete(ctx context.Context, r *engine.Replica) {
	for confirmed := uint64(0); ctx.Err() == nil; {
		others, changed := s.peers.Others()
		var again <-chan time.Time
		store := others.Record.Of(s.c.Node.Fleet.Shard)
		own, _ := store.On(s.c.Node.NodeName)
		if revision := max(store.Sealed, own.Filling); revision > confirmed {
			attempt, cancel := context.WithTimeout(ctx, completeMax)
			err := s.messages.AwaitComplete(attempt, r)
			cancel()
			if err == nil {
				confirmed = revision
				s.dir.setComplete(revision)
				s.wake()
			}
			again = time.After(engineCheck)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-again:
		}
	}
}
