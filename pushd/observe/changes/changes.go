// Package changes compares successive samples of a node, and returns timeline events for its
// links, its partitions, the store's leader and its certificates. It does no I/O and reads no clock.
package changes

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// joinTime is how long a new link may be down, and a new process may take to find its share of
// the partitions, without an event.
const joinTime = 10 * time.Second

// Watcher remembers a node's previous sample. It is not safe for concurrent use.
type Watcher struct {
	began        time.Time
	links        map[string]link
	known        bool  // settled holds a value
	settled      share // as of the last event
	last         share
	moved        time.Time // since when the share differs from settled
	store        timeline.Elections
	certificates timeline.Certificates
}

type link struct {
	changed  time.Time // when it was first seen, or went down
	up       bool
	reported bool   // as down
	lost     uint64 // the counter when the link was last up
}

// share is the node's part of the partitions, and the peers that it could reach.
type share struct {
	owned int // alone for a node without peers
	peers []string
}

const alone = -1

// New returns a watcher for the named node.
func New(node string) *Watcher {
	return &Watcher{store: timeline.Elections{Kind: timeline.KindStore, Group: "the store", Self: node}}
}

// Observe returns the events since the previous sample.
func (w *Watcher) Observe(s *pushdapi.Stats) []timeline.Event {
	if w.began.IsZero() {
		w.began = s.At
	}
	return slices.Concat(w.observeLinks(s), w.observePartitions(s), w.observeStore(s), w.certificates.Observe(s.At, health.CertificatesOf(s)))
}

func (w *Watcher) observeLinks(s *pushdapi.Stats) (events []timeline.Event) {
	add := func(at time.Time, text, detail string) {
		events = append(events, timeline.Event{At: at, Kind: timeline.KindLink, Text: text, Detail: detail, Shared: true})
	}
	links := make(map[string]link, len(s.Links))
	for i := range s.Links {
		now := &s.Links[i]
		l, ok := w.links[now.Node]
		if !ok {
			l = link{changed: s.At, lost: now.Lost}
		}
		switch {
		case !now.Silent:
			if l.reported {
				detail := "down for " + units.Seconds(s.At.Sub(l.changed).Seconds())
				if now.Lost > l.lost {
					detail += "; " + units.Plural(now.Lost-l.lost, "record") + " lost"
				}
				add(s.At, "the link to "+now.Node+" is up again", detail)
			}
			l = link{up: true, lost: now.Lost}
		case l.up:
			l.changed = s.At
			fallthrough
		case !l.reported && s.At.Sub(l.changed) >= joinTime:
			l.up, l.reported = false, true
			add(l.changed, "the link to "+now.Node+" is down", "")
		}
		links[now.Node] = l
	}
	w.links = links
	return events
}

// observePartitions reports a move once two samples agree on its result.
func (w *Watcher) observePartitions(s *pushdapi.Stats) []timeline.Event {
	now, p := share{owned: alone}, s.Partitions
	for i := range s.Links {
		if !s.Links[i].Silent {
			now.peers = append(now.peers, s.Links[i].Node)
		}
	}
	if p != nil {
		now.owned = p.Owned
	}
	steady := now.owned == w.last.owned && (p == nil || p.Moving == 0)
	w.last = now
	if !w.known {
		joined := p != nil && p.Owned > 0 && p.Flooded == 0 && len(now.peers) == len(s.Links)
		w.settled, w.known = now, steady && joined || s.At.Sub(w.began) >= joinTime
		return nil
	}
	if now.owned == w.settled.owned {
		w.moved = time.Time{}
		return nil
	}
	if w.moved.IsZero() {
		w.moved = s.At
	}
	if !steady {
		return nil
	}
	var directions []string
	if left := without(w.settled.peers, now.peers); left != nil {
		directions = append(directions, " away from "+health.Names(left))
	}
	if joined := without(now.peers, w.settled.peers); joined != nil {
		directions = append(directions, " to "+health.Names(joined))
	}
	e := timeline.Event{At: w.moved, Kind: timeline.KindPartitions, Text: "partitions moved" + strings.Join(directions, " and"),
		Detail: fmt.Sprintf("%s owns %s, previously %s", s.Node, now, w.settled), Shared: true}
	w.settled, w.moved = now, time.Time{}
	return []timeline.Event{e}
}

func (s share) String() string {
	if s.owned == alone {
		return "all"
	}
	return units.Count(s.owned)
}

func without(all, others []string) (rest []string) {
	for _, name := range all {
		if !slices.Contains(others, name) {
			rest = append(rest, name)
		}
	}
	return rest
}

func (w *Watcher) observeStore(s *pushdapi.Stats) []timeline.Event {
	if s.Inbox == nil || s.StaleSeconds > 0 {
		return nil
	}
	leader := ""
	if s.Inbox.State != nil {
		leader = s.Inbox.State.Leader
	}
	return w.store.Observe(s.At, leader)
}
