package node

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/broker/events"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// farewellEvents is how long a node that stops waits for its back end.
const farewellEvents = 5 * time.Second

// telling is how the rest of the node reaches the feeds to its back ends, by application; ""
// is for all others.
type telling map[string]*events.Feed

func (n *Node) buildEvents() (err error) {
	if n.cfg.Shadow { // which lets nothing out
		return nil
	}
	var inFleet func(user string, online bool) bool
	if n.cfg.Events.Fleet {
		inFleet = func(user string, online bool) bool { return n.fleet != nil && n.fleet.SetOnline(user, online) }
	}
	n.events = telling{}
	for app, c := range n.cfg.BackEnds() {
		n.events[app], err = events.New(events.Config{URL: c.URL, SecretFile: c.SecretFile, App: app, Node: n.cfg.NodeName, Epoch: n.epoch,
			Knobs: n.knobs.events, Log: n.log, Fleet: inFleet})
		if err != nil {
			return err
		}
	}
	return nil
}

// onlineUsers implements fleet.OnlineUsers.
type onlineUsers struct{ *Node }

func (n onlineUsers) Each(f func(user string)) {
	n.shared.Router.Connected(func(user string) {
		if n.events.of(user) != nil {
			f(user)
		}
	})
	for _, feed := range n.events {
		for _, user := range feed.Leaving() {
			f(user)
		}
	}
}

func (n onlineUsers) Report(user string, online bool, order uint64) {
	if f := n.events.of(user); f != nil {
		f.InFleet(user, online, order)
	}
}

// of is the feed that is told of a user or a group, or nil.
func (t telling) of(name string) *events.Feed {
	if app, _, ok := strings.Cut(name, ":"); ok && t[app] != nil {
		return t[app]
	}
	return t[""]
}

func (t telling) each(do func(*events.Feed)) {
	for _, f := range t {
		do(f)
	}
}

func (t telling) start()   { t.each((*events.Feed).Start) }
func (t telling) release() { t.each((*events.Feed).Release) }
func (t telling) leave()   { t.each((*events.Feed).Leave) }

// turn is for router.Config; nil while nobody asks.
func (t telling) turn() func(group bool, name []byte, there bool) {
	if len(t) == 0 {
		return nil
	}
	return func(group bool, name []byte, there bool) {
		if f := t.of(string(name)); f != nil {
			f.Turn(group, name, there)
		}
	}
}

// uplink is for session.Shared; nil where clients have no back end.
func (t telling) uplink() func(users []string, conn string, data, ref []byte) (string, error) {
	if len(t) == 0 {
		return nil
	}
	return func(users []string, conn string, data, ref []byte) (code string, err error) {
		f := t.of(cmp.Or(users...))
		if f == nil {
			return "no_uplink", errors.New("this node has no back end for this user")
		}
		if err = f.Up(events.Sender{Users: users, Conn: conn}, data, ref); errors.Is(err, events.ErrBusy) {
			return "busy", err
		}
		return "no_uplink", err
	}
}

func (t telling) acked(user string, seq uint64) {
	if f := t.of(user); f != nil {
		f.Acked(user, seq)
	}
}

func (t telling) handOver(l *handover.Link) (err error) {
	t.each(func(f *events.Feed) { err = errors.Join(err, f.HandOver(l)) })
	return err
}

func (t telling) takeOver(record []byte) error {
	if f := t[events.AppOf(record)]; f != nil {
		return f.TakeOver(record)
	}
	return nil
}

// endEvents says that the node has stopped.
func (n *Node) endEvents(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, farewellEvents)
	defer cancel()
	var all sync.WaitGroup
	for _, f := range n.events {
		all.Go(func() {
			if lost := f.Close(ctx); lost > 0 {
				n.log.Error("events that the back end did not accept are lost", "to", f.To(), "events", lost)
			}
		})
	}
	all.Wait()
}

func (t telling) figures(app string) *pushdapi.Events {
	if t[app] == nil {
		return nil
	}
	s := t[app].Stats()
	return &pushdapi.Events{To: t[app].To(), Queued: int64(s.Events), Bytes: s.Bytes, WaitSeconds: s.Oldest.Seconds(),
		In: windowsOf(s.Windows.In), Out: windowsOf(s.Windows.Out), Level: windowsOf(s.Windows.Level), Peak: windowsOf(s.Windows.Peak),
		Sent: s.Sent, Retries: s.Retries, Busy: s.Busy, DroppedBy: s.Dropped, Failing: s.Failing, Gone: s.Gone}
}

func windowsOf(v [3]float32) pushdapi.Windows {
	return pushdapi.Windows{S1: float64(v[0]), S10: float64(v[1]), S100: float64(v[2])}
}
