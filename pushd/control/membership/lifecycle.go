package membership

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
	"github.com/pushfleet/pushfleet/pushd/store/storelife"
)

// lifeCycle is the state of the loop that gathers facts for package storelife, and executes its actions.
type lifeCycle struct {
	began   time.Time
	delays  map[storelife.Action]delay
	running storelife.Action // in the background; Wait if none is
	result  chan error       // of running

	unreadable unreadable
	slow       bool             // see storelife.Facts
	recovered  *engine.Recovery // for the next engine with a store, or nil
	created    string           // the last directory that this process has started empty

	position uint64          // Messages.OwnPosition when it was last read
	stored   bool            // see storelife.Facts
	accepted map[string]bool // addresses of joining replicas; each accepts no further connection until its store opens
}

// delay keeps an action from being repeated at once.
type delay struct {
	until time.Time
	err   error // of the last attempt
}

// unreadable is the last failure to open the files of a replica.
type unreadable struct {
	dir string // see storelife.Label
	at  time.Time
	err error
}

// unreadableRetry is how long a replica that did not open stays closed, unless it is rebuilt.
const unreadableRetry = time.Minute

// openLinks is the key in lifeCycle.delays for an engine without a store.
const openLinks = storelife.Wait

// countEvery is a little less than engineCheck, so that each check can count.
const countEvery = engineCheck * 9 / 10

// note records the result of an action.
func (l *lifeCycle) note(action storelife.Action, err error) {
	switch {
	case action == storelife.Count:
		l.delays[action] = delay{until: time.Now().Add(countEvery)} // the engine reports a failing disk
	case err != nil:
		l.delays[action] = delay{time.Now().Add(engineRetry), err}
	default:
		delete(l.delays, action)
	}
}

// finish records the result of the action in the background.
func (l *lifeCycle) finish(err error) {
	if l.running == storelife.Recover && err != nil { // Open does all the work again, and reports the error
		l.recovered = nil
	}
	if l.running == storelife.Count { // its delay has begun with it
		l.stored = l.stored || err != nil
	} else {
		l.note(l.running, err)
	}
	l.running = storelife.Wait
}

// retryNow ends the delays of the actions that a change of the fleet may have made possible.
func (l *lifeCycle) retryNow() {
	maps.DeleteFunc(l.delays, func(action storelife.Action, _ delay) bool {
		return action != storelife.Count && action != storelife.Grow
	})
}

// failure returns why the node has no engine, or its store does not open.
func (l *lifeCycle) failure() error {
	return errors.Join(l.delays[storelife.StartEmpty].err, l.delays[storelife.Shrink].err, l.delays[storelife.Open].err, l.delays[openLinks].err)
}

func (s *supervisor) beginLifeCycle() {
	s.life.began = time.Now()
	s.life.slow = !s.c.Successor && s.dir.isLarge()
}

// runLifeCycle executes actions until there is none. It then opens an engine without a store, if the node needs one.
// It returns the last facts, and why an action has failed.
func (s *supervisor) runLifeCycle(ctx context.Context, others *keeperapi.Peers, barred bool) (*storelife.Facts, error) {
	l := &s.life
	select {
	case err := <-l.result:
		l.finish(err)
	default:
	}
	maps.DeleteFunc(l.delays, func(_ storelife.Action, d delay) bool { return time.Now().After(d.until) })
	if barred {
		s.closeEngine()
	}
	for {
		var unplaced error
		if !barred {
			unplaced = s.place(others)
		}
		facts := s.gatherFacts(others, barred)
		step := storelife.Next(facts)
		if !barred && step.Action != storelife.Announce {
			s.announce(facts.Offer)
		}
		if step.Action != storelife.Wait && (barred || ctx.Err() == nil) {
			l.note(step.Action, s.execute(ctx, step, others))
			continue
		}
		_, delayed := l.delays[openLinks]
		needed := len(others.List) > 0 || s.c.Node.Fleet.Inbox > 0 && s.c.Node.Fleet.NATS != ""
		if s.open.Load() == nil && needed && facts.Met && !barred && !delayed && unplaced == nil && l.delays[storelife.Open].err == nil {
			l.note(openLinks, s.openAs(ctx, 0, others))
		}
		if err := l.failure(); err != nil {
			return facts, err
		}
		return facts, unplaced
	}
}

// endLifeCycle closes the engine, and leaves a label that counts all its writes. Work in the background ends with the
// context of Member.run.
func (s *supervisor) endLifeCycle() {
	s.reopening = false
	s.closeEngine()
	if s.life.running != storelife.Wait {
		s.life.finish(<-s.life.result)
	}
	if s.peers != nil {
		others, _ := s.peers.Others()
		_, _ = s.runLifeCycle(context.Background(), others, true) // nothing is retried any more
	}
}

func (s *supervisor) gatherFacts(others *keeperapi.Peers, barred bool) *storelife.Facts {
	l := &s.life
	f := &storelife.Facts{Node: s.c.Node.NodeName, Shard: s.c.Node.Fleet.Shard, Role: s.role, Barred: barred, Busy: l.running != storelife.Wait,
		Met: others.Secret != "" || s.peers == nil || time.Since(l.began) >= secretMax}
	s.dir.addFacts(f)
	if s.open.Load() != nil {
		f.Open = s.with.copies
		s.noteStored()
	}
	f.Stored = l.stored
	f.Slow = l.slow
	f.Unreadable = s.isUnreadable()
	for action := range l.delays {
		f.Delayed = append(f.Delayed, action)
	}
	if s.peers == nil {
		return f
	}
	f.Peers = others
	f.Quorum = f.Open == 0 && s.role.Copies > 1 && s.held != nil && s.replicaStore().CanStartReplica(s.holders(others))
	for _, p := range others.List {
		if s.role.Copies == 1 && p.Copies != "" && s.reaches(p.ID) {
			f.Reached = append(f.Reached, p.ID)
		}
	}
	return f
}

// noteStored looks for new messages. The engine must be open, or have closed just now.
func (s *supervisor) noteStored() {
	if s.peers == nil || s.with.copies == 0 {
		return
	}
	position := s.messages.OwnPosition()
	s.life.stored = s.life.stored || position != s.life.position
	s.life.position = position
}

func (s *supervisor) execute(ctx context.Context, step storelife.Step, others *keeperapi.Peers) error {
	switch step.Action {
	case storelife.Announce:
		s.setRole(step.Role)
	case storelife.Open:
		return s.openStore(ctx, step.Role.Copies, others)
	case storelife.Close:
		s.closeToReopen()
	case storelife.Count:
		s.life.stored = false
		if s.open.Load() == nil { // the node may be stopping
			s.life.stored = s.count() != nil
		} else {
			s.inBackground(step.Action, s.count)
		}
	case storelife.Relabel:
		s.dir.relabel(step.Label)
	case storelife.Report:
		if step.Loss != "" {
			s.c.Log.Warn("this node's store was replaced, and may have confirmed messages since, so all clients get a gap", "dir", s.dir.store.Dir)
		}
		return s.dir.report(step.Loss)
	case storelife.Inspect:
		s.inBackground(step.Action, func() error { return s.dir.inspect(ctx, step.Since) })
	case storelife.Recover:
		s.recover(ctx, step.Role.Copies)
	case storelife.StartEmpty:
		s.life.slow, s.life.recovered = false, nil
		s.life.created = step.Role.Start
		s.life.stored = false
		s.inBackground(step.Action, func() error { return s.dir.startEmpty(ctx, step.Role, step.Rebuilds) })
	case storelife.Shrink:
		s.life.recovered = nil
		s.inBackground(step.Action, func() error { return s.dir.shrink(ctx) })
	case storelife.Grow:
		return s.grow(ctx, step.Joining)
	case storelife.DeleteDamaged:
		s.dir.deleteSuperseded()
	}
	return nil
}

// inBackground starts an action that can take seconds on a slow disk, in which the links must work.
func (s *supervisor) inBackground(action storelife.Action, work func() error) {
	s.life.running = action
	s.system.spawn(func() { // endLifeCycle waits for it
		s.life.result <- work()
		s.wake()
	})
}

// openStore takes a replica that does not open for damaged, unless it is new: another copy would fail in the same way.
func (s *supervisor) openStore(ctx context.Context, copies int, others *keeperapi.Peers) error {
	err := s.openAs(ctx, copies, others)
	s.life.slow, s.life.recovered = false, nil
	dir := s.dir.currentLabel().Dir
	if !errors.Is(err, engine.ErrUnreadable) || dir == s.life.created {
		return err
	}
	if s.life.unreadable.dir != dir {
		s.damageCount++
	}
	s.life.unreadable = unreadable{dir, time.Now(), err}
	return nil
}

func (s *supervisor) recover(ctx context.Context, copies int) {
	recovery, store := &engine.Recovery{}, s.dir.store
	if copies > 1 {
		store.Copies = someAddress
	}
	s.life.slow, s.life.recovered = false, recovery
	store.Progress = &engine.Progress{}
	s.progress.Store(store.Progress)
	s.c.Log.Info("opening a large store; ordinary messages are delivered meanwhile")
	s.inBackground(storelife.Recover, func() error {
		defer s.progress.Store(nil)
		return s.system.recover(recovery, ctx, engine.Config{Node: s.c.Node.NodeName, Shard: s.c.Node.Fleet.Shard, Store: &store, Log: s.c.Log, IgnoreWarning: natsformat.IsExpectedWarning})
	})
}

// Recovery describes how far the node is with opening its large store, or returns "".
func (m *Member) Recovery() string {
	const opening = "this node is opening its store: "
	if p := m.supervisor.progress.Load(); p != nil {
		return opening + p.String()
	}
	if replica := m.Replica(); replica != nil {
		if progress := replica.Replay(); progress != "" {
			return opening + progress
		}
	}
	return ""
}

func (s *supervisor) isUnreadable() bool {
	u := s.life.unreadable
	return u.err != nil && u.dir == s.dir.currentLabel().Dir && time.Since(u.at) < unreadableRetry
}

func (s *supervisor) count() error {
	if err := s.dir.count(); err != nil {
		return err
	}
	writes := s.dir.currentLabel().Writes
	s.follower.Announce(func(me *keeperapi.Peer) { me.Store.Writes = writes })
	return nil
}

func (s *supervisor) grow(ctx context.Context, joining []keeperapi.Peer) error {
	for _, p := range joining {
		if s.life.accepted[p.Copies] {
			continue
		}
		c, err := s.system.dial(ctx, "tcp", p.Copies)
		if err != nil {
			return fmt.Errorf("cannot reach the replica on %s: %w; allow connections to %s in the firewall", p.ID, err, p.Copies)
		}
		c.Close()
		s.life.accepted[p.Copies] = true
	}
	if err := s.dir.beginGrowth(); err != nil {
		return err
	}
	clear(s.life.accepted)
	s.c.Log.Info("two more hosts have joined, so the store grows to three replicas")
	return nil
}

// storeProblem returns why the node's directory does not serve, or does not grow.
func (s *supervisor) storeProblem(f *storelife.Facts) *pushdapi.Problem {
	if s.peers == nil {
		return nil
	}
	me, _ := s.peers.Known()
	if text := storelife.SecondStore(f, me, s.dir.store.Dir); text != "" {
		return &pushdapi.Problem{Code: pushdapi.ProblemSecondStore, Message: text}
	}
	if f.Unreadable {
		return &pushdapi.Problem{Code: pushdapi.ProblemStoreDamaged,
			Message: fmt.Sprintf("%v; check the disk. The replica is rebuilt once the keepers and the other two are running", s.life.unreadable.err)}
	}
	why := storelife.CannotGrow(f)
	if err := s.life.delays[storelife.Grow].err; err != nil && f.Open == 1 {
		why = err.Error()
	}
	if why == "" {
		return nil
	}
	return &pushdapi.Problem{Code: pushdapi.ProblemStoreNotGrown, Message: "the store still has one replica: " + why}
}
