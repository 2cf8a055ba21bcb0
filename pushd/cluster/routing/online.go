package routing

import (
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// A user is online while any gateway says so. A gateway says so by subscribing to the user's online
// name, which moves between owners like any other. It asks the owner to make that change, and the
// owner answers whether another gateway has the name. If none has, the gateway reports the event.
// backup.go covers a gateway that crashes.

// onlineUsers is the gateway's side.
type onlineUsers struct {
	online  map[string]struct{} // subscribed
	turns   map[string]*turn    // changes without a decision
	due     []*turn
	retries []*turn
	retryAt time.Duration
	cutOff  bool
	gone    [2][]string // the backup keeps these users for one or two more retries, until their webhook is sent

	informedAt time.Duration
	order      uint64 // of this node's last decision as an owner
}

type turn struct {
	user   string
	online bool
	again  bool // it has changed while it was asked
	doubt  bool // the back end may not know that the user is online, although another gateway has them
}

// The changes that a turn record asks for.
const (
	turnLeave = iota
	turnJoin
	turnCheck
)

// The results of a turn record.
const (
	turnUndecided message.Outcome = iota // the owner does not know all gateways' subscriptions
	turnShared
	turnSole
)

const (
	turnsPerRecord = 2048
	turnsPerTick   = 8 * turnsPerRecord
	turnRetry      = time.Second
)

func (o *onlineUsers) init() { o.online, o.turns = map[string]struct{}{}, map[string]*turn{} }

// onlineName differs from the name of every user, because those have no zero byte.
func onlineName(user string) partition.Name { return partition.NameOf(false, []byte("\x00"+user)) }

// SetOnline says that a user has their first connection to this node, or has none any more. It
// leads to Host.Online if that is news for the fleet.
func (n *Node) SetOnline(user string, online bool) {
	t := n.turns[user]
	if t == nil {
		t = &turn{user: user}
		n.turns[user], n.due = t, append(n.due, t)
	}
	t.online, t.again = online, true
	n.backUp(user)
}

// KnownOnline is SetOnline for a user who has been reported already.
func (n *Node) KnownOnline(user string) {
	n.online[user] = struct{}{}
	n.Subscribe(onlineName(user))
	n.backUp(user)
}

// announceAgain reports all users of this node after an absence, in which they may have been reported as offline.
func (n *Node) announceAgain() {
	for _, user := range slices.Sorted(maps.Keys(n.online)) {
		online := n.turns[user] == nil || n.turns[user].online
		n.SetOnline(user, online)
		n.turns[user].doubt = true
	}
}

func (n *Node) askTurns(now time.Duration) {
	was := n.cutOff
	if n.cutOff = !n.reachesMajority(); was && !n.cutOff {
		n.announceAgain()
	}
	if now >= n.retryAt {
		n.due, n.retries, n.retryAt = append(n.due, n.retries...), nil, now+turnRetry
		for _, user := range n.gone[0] {
			n.backUp(user)
		}
		n.gone = [2][]string{n.gone[1]}
	}
	var out grouping[*turn]
	count := min(len(n.due), turnsPerTick)
	for _, t := range n.due[:count] {
		if owner := n.decider(t.user); owner != nil {
			out.add(owner, t)
		} else {
			n.retries = append(n.retries, t)
		}
	}
	if n.due = n.due[count:]; len(n.due) == 0 {
		n.due = nil
	}
	for _, g := range out.groups {
		for turns := range slices.Chunk(g.items, turnsPerRecord) {
			n.askAbout(g.peer, turns)
		}
	}
}

// decider returns the owner of a user's online name; nil if it cannot be asked now.
func (n *Node) decider(user string) *peer {
	id := onlineName(user).Partition()
	if owner := n.ownerOf(id); n.moveOf(id) == nil && !owner.down && (owner == n.self || !owner.Link.Full()) {
		return owner
	}
	return nil
}

func (n *Node) askAbout(owner *peer, turns []*turn) {
	users, changes := make([]string, len(turns)), make([]uint64, len(turns))
	for i, t := range turns {
		if users[i], t.again = t.user, false; t.online {
			changes[i] = turnJoin
		}
	}
	n.sendTurns(owner, Member{}, users, changes, func(i int, result message.Outcome, order uint64) {
		t, online := turns[i], changes[i] == turnJoin
		if result != turnShared && result != turnSole {
			t.doubt, n.retries = t.doubt || online && result == message.Unreachable, append(n.retries, t)
			return
		}
		if result == turnSole || t.doubt {
			n.host.Online(t.user, online || result == turnShared, order)
		}
		if t.again {
			n.due = append(n.due, t)
		} else {
			delete(n.turns, t.user)
		}
		if online { // the owner may have forgotten this node meanwhile, so it is told again
			n.online[t.user] = struct{}{}
			n.Subscribe(onlineName(t.user))
		} else {
			delete(n.online, t.user)
			n.Unsubscribe(onlineName(t.user))
			n.gone[1] = append(n.gone[1], t.user)
		}
	})
}

// sendTurns asks for changes of this node's subscriptions, or checks the users of a failed gateway.
func (n *Node) sendTurns(owner *peer, failed Member, users []string, changes []uint64, done func(i int, result message.Outcome, order uint64)) {
	ids, body := make([]partition.ID, len(users)), writer{}
	body.text(failed.Name)
	body.text(failed.Epoch)
	for i, user := range users {
		name := onlineName(user)
		ids[i] = name.Partition()
		body.hash(uint64(name))
		body.uint(changes[i])
	}
	n.sendSubscriptions()
	w := writer{kindTurn}
	w.uint(n.ask(owner, ids, func(a *Answer) {
		order := uint64(0)
		if a != nil && len(a.payloads) > 0 {
			order = (&reader{b: a.payloads[0]}).uint()
		}
		for i := range users {
			done(i, a.result(i), order)
		}
	}))
	n.send(owner, append(w, body...), true)
}

func (n *Node) onTurn(from *peer, r *reader) {
	a, failed, epoch := Answer{Serial: r.uint()}, n.byName[r.text()], r.text()
	if failed != nil && failed.Epoch != epoch {
		failed = nil
	}
	for informed := n.informed(); r.more(); {
		name, change, result := r.name(), r.uint(), turnUndecided
		if informed {
			result = n.decide(name, change, from, failed)
		}
		a.Results = append(a.Results, result)
	}
	n.order = max(n.order+1, uint64(n.host.Wall().UnixMicro()))
	var order writer
	order.uint(n.order)
	a.payloads = [][]byte{order}
	n.send(from, a.Record(), true)
}

// informed is false while this node is cut off or stalled, and for a while afterwards. Its peers
// have used other owners meanwhile, and do not all return at once.
func (n *Node) informed() bool {
	now := n.host.Now()
	if !n.reachesMajority() || n.watchedAt != 0 && now-n.watchedAt > n.host.Limits().Silence/2 {
		n.informedAt = now + reconnectGrace
	}
	return now >= n.informedAt
}

// reachesMajority is false for a node that is cut off, to which everybody else's users look offline.
func (n *Node) reachesMajority() bool {
	return 2*(n.live.count()+n.old.count()) > n.gateways.count()
}

// decide makes one change. An unreachable gateway keeps its users until its backup has lost it too.
func (n *Node) decide(name partition.Name, change uint64, from, failed *peer) message.Outcome {
	p := n.parts[name.Partition()]
	if !n.settled(p) || !p.followers.has(from.slot) {
		return turnUndecided
	}
	others := 0
	for _, s := range p.subscribers(name) {
		switch {
		case !p.followers.has(s), s == from.slot && change != turnCheck:
		case failed == nil || s != failed.slot:
			others++
		case n.live.has(s):
			return turnUndecided
		default:
			p.unsubscribe(name, s)
		}
	}
	switch change {
	case turnJoin:
		p.subscribe(name, from.slot)
	case turnLeave:
		p.unsubscribe(name, from.slot)
	}
	if others > 0 {
		return turnShared
	}
	return turnSole
}

func (p *part) subscribers(name partition.Name) []slot {
	if first, ok := p.first[name]; ok {
		return append([]slot{first}, p.others[name]...)
	}
	return nil
}
