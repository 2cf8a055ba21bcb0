package history

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// unreachedAfter is how long after a message its call may learn that another node is unreachable.
// It exceeds the largest value of link.silence_max.
const unreachedAfter = int64(90 * time.Second)

// mergeWithin is how far apart the counts of two loops may be and still be added up. Counts that
// are further apart may be of two messages with the same ID.
const mergeWithin = time.Second

// search is one query under way.
type search struct {
	pushdapi.HistoryQuery
	now       time.Time
	clock     int64               // at now
	unreached map[uint64][]int64  // times of Unreached entries, by receipt
	settled   map[callTarget]bool // messages whose drop as unreachable has an event
	found     []pushdapi.HistoryEvent
}

type callTarget struct {
	receipt         uint64
	user, group, id string
}

// Find returns the newest events that match, oldest first: up to q.N failures and as many other
// events. Queries run one at a time. The error is that of ctx.
func (l *Log) Find(ctx context.Context, q pushdapi.HistoryQuery) (pushdapi.NodeHistory, error) {
	if !l.On() {
		return pushdapi.NodeHistory{Off: true, Events: []pushdapi.HistoryEvent{}}, nil
	}
	if l.Flush != nil {
		l.Flush(ctx)
	}
	select {
	case l.query <- struct{}{}:
		defer func() { <-l.query }()
	case <-ctx.Done():
		return pushdapi.NodeHistory{}, ctx.Err()
	}
	s := &search{HistoryQuery: q, now: time.Now().Round(0), clock: l.Clock(), unreached: map[uint64][]int64{}, settled: map[callTarget]bool{}}
	l.scan(failures, mayHave(l.seed, unreachedName), s.collectUnreached)
	for _, times := range s.unreached {
		slices.Sort(times)
	}
	all := pushdapi.NodeHistory{Events: []pushdapi.HistoryEvent{}}
	for _, of := range []int{failures, successes} {
		s.found = nil
		since := l.scan(of, mayHave(l.seed, cmp.Or(q.ID, q.User)), func(entries []byte) bool {
			s.read(entries)
			return len(s.found) <= q.N && ctx.Err() == nil
		})
		if all.Since = s.wall(since); of == failures {
			all.DropsSince = all.Since
		}
		pushdapi.SortEvents(s.found)
		all.More = all.More || len(s.found) > q.N
		all.Events = append(all.Events, s.found[max(0, len(s.found)-q.N):]...)
	}
	pushdapi.SortEvents(all.Events)
	return all, ctx.Err()
}

func (s *search) wall(at int64) time.Time { return s.now.Add(time.Duration(at - s.clock)) }

func (s *search) collectUnreached(entries []byte) bool {
	for e := new(Entry); len(entries) > 0; {
		if _, entries = e.decode(entries); e.Kind == Unreached {
			s.unreached[e.Ref] = append(s.unreached[e.Ref], e.At)
		}
	}
	return true
}

func (s *search) read(entries []byte) {
	var token []byte
	for e := new(Entry); len(entries) > 0; {
		token, entries = e.decode(entries)
		key, want := e.ID, s.ID
		if want == "" {
			key, want = e.User, s.User
		}
		if string(key) != want && (len(key) <= len(want) || bytes.IndexByte(key, '\\') < 0) {
			continue // most entries end here; an escape makes a name longer
		}
		if e.Flags&escaped != 0 {
			e.User, e.Group, e.ID = unescape(e.User), unescape(e.Group), unescape(e.ID)
		}
		if s.matches(e) {
			s.add(e, token)
		}
	}
}

func unescape(raw []byte) []byte {
	var text string
	if bytes.IndexByte(raw, '\\') < 0 || json.Unmarshal([]byte(`"`+string(raw)+`"`), &text) != nil {
		return raw
	}
	return []byte(text)
}

func (s *search) matches(e *Entry) bool {
	switch {
	case s.Since > 0 && s.clock-e.At > int64(s.Since):
		return false
	case s.ID != "": // a message to a group may concern the user too
		return string(e.ID) == s.ID && (s.User == "" || len(e.User) == 0 || string(e.User) == s.User)
	case s.Acked != 0 && (e.Kind != Acked || e.Seq < s.Acked):
		return false
	}
	return string(e.User) == s.User
}

// add turns an entry into events.
func (s *search) add(e *Entry, token []byte) {
	base := pushdapi.HistoryEvent{At: s.wall(e.At), ID: string(e.ID), User: string(e.User), Group: string(e.Group)}
	if e.Flags&Published != 0 {
		published := base
		published.Event, published.Token, published.Class = pushdapi.EventPublished, string(token), e.Class.String()
		s.found = append(s.found, published)
	}
	event := base
	event.Event, event.Seq, event.Count = eventNames[e.Kind], e.Seq, uint64(e.Count)
	if e.Flags&OfCall != 0 {
		s.addUnreached(e, base)
	} else if e.Ref != 0 {
		event.Conn = push.Handle(e.Ref).String()
	}
	switch e.Kind {
	case Accepted:
		return
	case Dropped:
		event.Reason = push.DropReason(e.Reason).String()
	case Closed:
		event.Reason, event.AgeSeconds, event.Count = push.CloseReason(e.Reason).String(), float64(e.Count), 0
	}
	if !s.merge(&event) {
		s.found = append(s.found, event)
	}
}

// merge adds an event to one that was found before, if the two say the same.
func (s *search) merge(e *pushdapi.HistoryEvent) bool {
	if s.Acked != 0 && len(s.found) > 0 { // only the first acknowledgement counts
		if e.At.Before(s.found[0].At) {
			s.found[0] = *e
		}
		return true
	}
	if e.User != "" || e.Count == 0 {
		return false
	}
	i := slices.IndexFunc(s.found, func(o pushdapi.HistoryEvent) bool { // each loop counts its own receivers
		return o.Count > 0 && o.User == "" && o.Group == e.Group && o.Event == e.Event && o.Reason == e.Reason && o.At.Sub(e.At).Abs() < mergeWithin
	})
	if i >= 0 {
		s.found[i].Count += e.Count
	}
	return i >= 0
}

// addUnreached adds an event if messages of the same call were dropped between nodes soon after e.
// The entry node learns only their number, so this is certain only for a call with one message.
func (s *search) addUnreached(e *Entry, event pushdapi.HistoryEvent) {
	key := callTarget{e.Ref, event.User, event.Group, event.ID}
	if e.Kind == Dropped {
		s.settled[key] = true
	}
	times := s.unreached[e.Ref]
	i, _ := slices.BinarySearch(times, e.At)
	if i == len(times) || e.Flags&Sole == 0 && times[i]-e.At > unreachedAfter || s.settled[key] {
		return
	}
	event.At, event.Event, event.Reason = s.wall(times[i]), pushdapi.EventDropped, push.DropUnreachable.String()
	if e.Flags&Sole == 0 {
		event.Event = pushdapi.EventMaybeDropped
	}
	s.found, s.settled[key] = append(s.found, event), true
}
