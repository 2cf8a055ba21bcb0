package events

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// closeTimeout is how long a stopping node waits for its back ends.
const closeTimeout = 5 * time.Second

// Feeds are the feeds of a node by application. The key "" is for all other names.
type Feeds map[string]*Feed

// Of returns the feed for a user or a group, or nil.
func (s Feeds) Of(name string) *Feed {
	if app, _, ok := strings.Cut(name, ":"); ok && s[app] != nil {
		return s[app]
	}
	return s[""]
}

func (s Feeds) each(do func(*Feed)) {
	for _, f := range s {
		do(f)
	}
}

// Start starts all feeds.
func (s Feeds) Start() { s.each((*Feed).Start) }

// Release resumes all feeds after a failed upgrade.
func (s Feeds) Release() { s.each((*Feed).Release) }

// Leave stops all feeds without sending their remaining events.
func (s Feeds) Leave() { s.each((*Feed).Leave) }

// Turn returns the function for router.Config.Turn, or nil if there are no feeds.
func (s Feeds) Turn() func(group bool, name []byte, there bool) {
	if len(s) == 0 {
		return nil
	}
	return func(group bool, name []byte, there bool) {
		if f := s.Of(string(name)); f != nil {
			f.Turn(group, name, there)
		}
	}
}

// Uplink returns the function for conn.Shared.Uplink, or nil if there are no feeds.
func (s Feeds) Uplink() func(users []string, conn string, data, ref []byte) (string, error) {
	if len(s) == 0 {
		return nil
	}
	return func(users []string, conn string, data, ref []byte) (code string, err error) {
		f := s.Of(cmp.Or(users...))
		if f == nil {
			return "no_uplink", errors.New("this node has no back end for this user")
		}
		if err = f.Up(Sender{Users: users, Conn: conn}, data, ref); errors.Is(err, ErrBusy) {
			return "busy", err
		}
		return "no_uplink", err
	}
}

// Acked reports a user's acknowledgement to their feed.
func (s Feeds) Acked(user string, seq uint64) {
	if f := s.Of(user); f != nil {
		f.Acked(user, seq)
	}
}

// HandOver sends the state of all feeds to a successor process.
func (s Feeds) HandOver(l *handover.Link) (err error) {
	s.each(func(f *Feed) { err = errors.Join(err, f.HandOver(l)) })
	return err
}

// TakeOver reads a record of HandOver.
func (s Feeds) TakeOver(record []byte) error {
	if f := s[AppOf(record)]; f != nil {
		return f.TakeOver(record)
	}
	return nil
}

// Close reports that the node has stopped, sends the remaining events, and logs how many are lost.
func (s Feeds) Close(ctx context.Context, log *slog.Logger) {
	ctx, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	var all sync.WaitGroup
	for _, f := range s {
		all.Go(func() {
			if lost := f.Close(ctx); lost > 0 {
				log.Error("events that the back end did not accept are lost", "to", f.To(), "events", lost)
			}
		})
	}
	all.Wait()
}

// Figures returns the metrics of an application's feed, or nil if it has none.
func (s Feeds) Figures(app string) *pushdapi.Events {
	if s[app] == nil {
		return nil
	}
	q := s[app].Stats()
	return &pushdapi.Events{To: s[app].To(), Queued: int64(q.Events), Bytes: q.Bytes, WaitSeconds: q.Oldest.Seconds(),
		In: windowsOf(q.Windows.In), Out: windowsOf(q.Windows.Out), Level: windowsOf(q.Windows.Level), Peak: windowsOf(q.Windows.Peak),
		Sent: q.Sent, Retries: q.Retries, Busy: q.Busy, DroppedBy: q.Dropped, Failing: q.Failing, Gone: q.Gone}
}

func windowsOf(v [3]float32) pushdapi.Windows {
	return pushdapi.Windows{S1: float64(v[0]), S10: float64(v[1]), S100: float64(v[2])}
}
