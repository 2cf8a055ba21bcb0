package node

import (
	"sync/atomic"

	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/cluster/ask"
	"github.com/pushfleet/pushfleet/pushd/gateway/session"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
)

// shareAnswers lets the node hold streamed answers together with the other nodes.
func (n *Node) shareAnswers(asker *ask.Asker) {
	n.publish.Holders = broker.Holders{Node: n.cfg.NodeName, Peers: n.reachablePeers, Ask: asker.Ask, AskOne: asker.AskOne, HasLastRelease: n.hasLastRelease,
		Refreshed: func(group string) {
			if n.hasLoops.Load() {
				n.loops.Each(func(t *session.Table) { t.SendAnswers(group) })
			}
		}}
	n.shared.Fleet.Others = answerAwaiter{n.shared.Fleet.Others, n.publish}
}

// answerAwaiter makes a join also wait for the text of its groups' open answers. A long poll would otherwise end
// before the text has come.
type answerAwaiter struct {
	conn.Others
	broker *broker.Broker
}

// Announce implements conn.Others.
func (a answerAwaiter) Announce(users, groups []string, done func(confirmed bool)) (waits bool) {
	if a.broker.Router.Answers.Open() == 0 {
		return a.Others.Announce(users, groups, done)
	}
	var pending atomic.Int32
	var unconfirmed atomic.Bool
	finish := func() {
		if pending.Add(-1) == 0 {
			done(!unconfirmed.Load())
		}
	}
	pending.Store(int32(len(groups)) + 2)
	for _, group := range groups {
		if !a.broker.RefreshAnswers(group, finish) {
			pending.Add(-1)
		}
	}
	announced := func(confirmed bool) {
		unconfirmed.Store(!confirmed)
		finish()
	}
	if !a.Others.Announce(users, groups, announced) {
		pending.Add(-1)
	}
	return pending.Add(-1) > 0 || a.finishLate(unconfirmed.Load(), done)
}

// finishLate handles the case that everything has finished during Announce.
func (answerAwaiter) finishLate(unconfirmed bool, done func(confirmed bool)) (waits bool) {
	if unconfirmed {
		go done(false) // it does not wait
	}
	return unconfirmed
}
