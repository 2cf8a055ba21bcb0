package events

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/message/webhook"
)

// closeTimeout is how long a stopping node waits for its back ends.
const closeTimeout = 5 * time.Second

// Feeds are the feeds of a node by application, where "" is for all other names. They can change while the node runs.
type Feeds struct {
	shared Config
	byApp  atomic.Pointer[map[string]*Feed]

	mu             sync.Mutex
	started, ended bool
	former         map[string]formerFeed
	saved          map[string][]savedRequest // from Load, for the feeds that do not exist yet
	removed        sync.WaitGroup            // feeds that send their last events
}

// formerFeed is what a feed continues from if its back end returns. The back end sees no number twice, and no counter falls.
type formerFeed struct {
	seq   uint64
	stats webhook.Stats
}

// NewFeeds returns no feeds yet. All feeds share c, apart from its Target and App.
func NewFeeds(c Config) *Feeds { return &Feeds{shared: c, former: map[string]formerFeed{}} }

// All returns the feeds by application. The map must not be changed.
func (s *Feeds) All() map[string]*Feed {
	if all := s.byApp.Load(); all != nil {
		return *all
	}
	return nil
}

// Any reports whether there is a feed.
func (s *Feeds) Any() bool { return len(s.All()) > 0 }

// Replace adds, redirects and removes feeds. The targets must have been loaded. A removed feed has closeTimeout for its waiting events.
func (s *Feeds) Replace(targets map[string]Target) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return
	}
	old, next := s.All(), map[string]*Feed{}
	for app, t := range targets {
		if next[app] = old[app]; old[app] != nil {
			old[app].retarget(t)
		} else {
			next[app] = s.add(app, t)
		}
	}
	s.byApp.Store(&next)
	for app, f := range old {
		if next[app] == nil {
			s.former[app] = formerFeed{f.finish(), f.Stats()}
			s.removed.Go(func() { s.closeRemoved(f) })
		}
	}
}

func (s *Feeds) add(app string, t Target) *Feed {
	c := s.shared
	c.App, c.Target = app, t
	f := New(c)
	for _, r := range s.saved[app] {
		f.restoreRequest(requestRecord{id: r.ID, epoch: r.Epoch, events: r.Events, at: r.At, text: r.Text})
	}
	delete(s.saved, app)
	former := s.former[app]
	f.seq = former.seq
	f.queue.Sent = former.stats.Sent
	f.queue.Retries = former.stats.Retries
	f.queue.Busy = former.stats.Busy
	maps.Copy(f.queue.Dropped, former.stats.Dropped)
	if f.seq > 0 {
		f.add(allLanes, "node.started", time.Now(), nil)
	}
	if s.started {
		f.Start()
	}
	return f
}

func (s *Feeds) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = true
}

// Of returns the feed for a user or a group, or nil.
func (s *Feeds) Of(name string) *Feed {
	all := s.All()
	if app, _, ok := strings.Cut(name, ":"); ok && all[app] != nil {
		return all[app]
	}
	return all[""]
}

func (s *Feeds) each(do func(*Feed)) {
	for _, f := range s.All() {
		do(f)
	}
}

// Start starts all feeds.
func (s *Feeds) Start() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.started = true
	s.each((*Feed).Start)
}

// Release resumes all feeds after a failed upgrade.
func (s *Feeds) Release() { s.each((*Feed).Release) }

// Leave stops all feeds without sending their remaining events.
func (s *Feeds) Leave() {
	s.end()
	s.each((*Feed).Leave)
}

// Turn is router.Config.Turn.
func (s *Feeds) Turn(group bool, name []byte, there bool) {
	if !s.Any() {
		return
	}
	if f := s.Of(string(name)); f != nil {
		f.Turn(group, name, there)
	}
}

// Uplink returns the function for conn.Shared.Uplink.Send.
func (s *Feeds) Uplink() func(users []string, conn string, data, ref []byte) (string, error) {
	return func(users []string, conn string, data, ref []byte) (code string, err error) {
		f := s.Of(cmp.Or(users...))
		if f == nil {
			return "no_uplink", errors.New("no back end is configured for this user on this node")
		}
		if err = f.Up(Sender{Users: users, Conn: conn}, data, ref); errors.Is(err, ErrBusy) {
			return "busy", err
		}
		return "no_uplink", err
	}
}

// WantsAcks reports whether a user's acknowledgements go to a back end.
func (s *Feeds) WantsAcks(user string) bool { return s.Of(user) != nil }

// Acked reports a user's acknowledgement to their feed.
func (s *Feeds) Acked(user string, seq uint64) {
	if f := s.Of(user); f != nil {
		f.Acked(user, seq)
	}
}

// HandOver sends the state of all feeds to a successor process.
func (s *Feeds) HandOver(l *handover.Link) (err error) {
	s.each(func(f *Feed) { err = errors.Join(err, f.HandOver(l)) })
	return err
}

// TakeOver reads a record of HandOver.
func (s *Feeds) TakeOver(record []byte) error {
	if f := s.All()[AppOf(record)]; f != nil {
		return f.TakeOver(record)
	}
	return nil
}

// Close reports that the node has stopped, sends what the back ends accept at once, and saves the other events in dir.
func (s *Feeds) Close(ctx context.Context, dir string) {
	s.end()
	s.each(func(f *Feed) { f.finish() })
	_, _ = s.save(dir) // in case the process is killed during the wait; the second attempt reports a failure
	ctx, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	s.each(func(f *Feed) { s.removed.Go(func() { f.Close(ctx) }) })
	s.removed.Wait()
	log := s.shared.Log
	if events, err := s.save(dir); err != nil && events > 0 {
		log.Error("cannot save the events that the back end has not accepted, so they are lost", "events", events, "err", err)
	} else if events > 0 {
		log.Warn("saved the events that the back end has not accepted; the node sends them after its next start", "events", events)
	}
	for app := range s.saved {
		log.Error("discarding the events of an earlier run, because their back end is no longer configured", "app", app)
	}
}

func (s *Feeds) closeRemoved(f *Feed) {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if lost := f.Close(ctx); lost > 0 {
		s.shared.Log.Error("discarding events that the removed back end has not accepted", "to", f.To(), "events", lost)
	}
}

// Figures returns the metrics of an application's feed, or nil if it has none.
func (s *Feeds) Figures(app string) *pushdapi.Events {
	f := s.All()[app]
	if f == nil {
		return nil
	}
	q := f.Stats()
	return q.Figures(f.To())
}
