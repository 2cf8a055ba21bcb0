package position

import (
	"slices"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// No log has the join and leave frames of a presence group. A client that needs to know whether it has missed any gets
// a turn in its position, up to which it has had them all; see recent.Set.NextTurn. A stream with ?gaps=lost needs none,
// because it asks for its member lists at every login.

// Turned notes that a fan-out brings a join or leave frame to a connection.
func (t *Tracker) Turned(slot uint32, c *conn.Conn) {
	if c.Is(conn.FlagResume) && t.out.Proof(slot).Turn() != 0 {
		t.turned[slot] = true
	}
}

// updateTurn moves the turn of a connection whose output is empty.
func (t *Tracker) updateTurn(slot uint32, c *conn.Conn) {
	if len(t.turned) == 0 || !t.turned[slot] {
		return
	}
	turn := t.node.Router.Logs.NextTurn() // first, so that all earlier frames are known to be under way
	for group := range t.groups.Origins(c.Groups) {
		if t.logs.isUnderWay(group) {
			return
		}
	}
	delete(t.turned, slot)
	t.out.SetProof(slot, t.out.Proof(slot).WithTurn(turn))
	t.owed[slot] = true
}

// checkTurns gives a new connection its turn. It returns a group whose frames the client may have missed, or "".
func (s *Start) checkTurns() (stale string) {
	t, polls := s.tracker, s.conn.Protocol().Polled
	if !t.node.Router.Presence.Any() || s.request.LostOnly && !polls {
		return ""
	}
	turn, had := int64(0), int64(0)
	if wire.IsFrom(s.position.Epoch, t.node.Epoch) {
		had = s.position.Proof.Turn()
	}
	for index := range t.groups.Origins(s.conn.Groups) {
		group := t.node.Router.GroupName(index)
		at := slices.IndexFunc(s.request.Subscriptions, func(sub wire.Subscription) bool { return sub.Group == group })
		if !t.node.Router.Presence.Watches(group) || s.request.LostOnly && at < 0 {
			continue
		}
		if turn == 0 {
			turn = t.node.Router.Logs.NextTurn()
		}
		getsList := polls && at >= 0 && s.request.Subscriptions[at].Members
		if s.request.Last != "" && !getsList && t.node.Router.LogOf(index).TurnedAfter(had) {
			stale = group
		}
	}
	if turn != 0 && t.issuesProofs() {
		s.turn = turn
	}
	return stale
}
