package position

import (
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// sumSearch looks for the positions that a client's sum stands for. If it fails, its subscriptions stay without a
// place, and get one gap together.
type sumSearch struct {
	*Subscriptions
	handle  push.Handle
	sum     recent.Sum
	replays []*subscription
	// The first replays must be in the sum. The others have a position of their own in the request, and the sum may
	// lack them or not: that depends on the client's previous request.
	required int
	// asks are the ways in which the other nodes may yet help.
	asks []func(log recent.Log, done func())
}

func (g *Subscriptions) resumeBySum(slot uint32) {
	s := &sumSearch{Subscriptions: g, handle: g.conns.Handle(slot), sum: recent.Sum{Value: g.loginSum, Mask: wire.SumMask}}
	s.asks = append(s.asks, func(log recent.Log, done func()) { log.Search(nil, done) }, recent.Log.SearchOlder)
	var optional []*subscription
	for _, r := range g.starting[s.handle] {
		switch {
		case r.want != nil && r.log.Exists() && !r.name.IsUser:
			optional = append(optional, r)
		case r.bySum:
			s.replays = append(s.replays, r)
		}
	}
	s.required, s.replays = len(s.replays), append(s.replays, optional...)
	if !g.node.Router.Logs.InFleet() || slices.ContainsFunc(s.replays, func(r *subscription) bool { return !r.log.Exists() }) {
		s.asks = nil
	}
	s.try()
}

// positions returns those of the first replays, or nil.
func (s *sumSearch) positions() []recent.Position {
	logs, rest := make([]recent.Log, len(s.replays)), s.sum
	for i, r := range s.replays {
		if logs[i] = r.log; !r.log.Exists() {
			return nil
		}
		if i >= s.required {
			rest.Value -= uint64(*r.want)
		}
	}
	found := recent.FindSum(logs[:s.required], s.sum)
	if found != nil || len(logs) == s.required {
		return found
	}
	if found = recent.FindSum(logs[:s.required], rest); found != nil {
		return found
	}
	return recent.FindSum(logs, s.sum) // the positions in the request are outdated
}

func (s *sumSearch) try() {
	slot, c := s.handle.Slot(), s.conns.At(s.handle)
	if c == nil || !slices.ContainsFunc(s.starting[s.handle], func(r *subscription) bool { return slices.Contains(s.replays, r) }) {
		return // the session has ended
	}
	found := s.positions()
	searches := found == nil && len(s.asks) > 0
	for i, r := range s.replays {
		if !r.bySum {
			continue
		}
		r.searches = searches
		switch {
		case i < len(found):
			r.want = &found[i]
			s.find(s.handle, r)
		case i >= s.required && !searches:
			r.bySum, r.implicit, r.atLogin, r.owesPosition = false, false, false, false
			s.locate(slot, r)
		}
	}
	if searches {
		s.ask()
		return
	}
	if found == nil {
		s.conns.CountReturn(slot, c, recent.Position(s.sum.Value).String(), false)
	}
	s.searched(slot, c)
}

func (s *sumSearch) ask() {
	ask, left := s.asks[0], len(s.replays)
	s.asks = s.asks[1:]
	for _, r := range s.replays {
		ask(r.log, func() {
			s.loop.Call(func() {
				if left--; left == 0 {
					s.try()
				}
			})
		})
	}
}

// replayTogether queues the messages that a client with a sum has missed, in the order of their arrival. Its sum can
// then be found again at any point. Once nothing is left, or a log fails, the subscriptions continue on their own.
func (g *Subscriptions) replayTogether(slot uint32, c *conn.Conn) {
	if !g.hasSum(slot, c) || g.tracker.resuming(slot) || c.Is(conn.FlagDead|conn.FlagBlocked) {
		return
	}
	all := slices.DeleteFunc(slices.Clone(g.starting[g.conns.Handle(slot)]), func(r *subscription) bool { return !r.bySum })
	if slices.ContainsFunc(all, func(r *subscription) bool { return r.searches }) {
		return
	}
	behind := slices.DeleteFunc(slices.Clone(all), func(r *subscription) bool { return !r.placed })
	for {
		var next *subscription
		var oldest recent.Arrival
		behind = slices.DeleteFunc(behind, func(r *subscription) bool {
			at, ok := r.log.Next(r.place)
			if ok && (next == nil || at.Before(oldest)) {
				next, oldest = r, at
			}
			return !ok
		})
		if next == nil {
			break
		}
		before := next.place
		if g.read(slot, c, next, 1) == cursor.Fetch && next.place == before {
			return // the queue is full
		}
	}
	for _, r := range all {
		r.bySum = false
	}
}
