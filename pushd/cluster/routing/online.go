package routing

import (
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/cluster/view"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// A user is online while any gateway says so. A gateway says so by subscribing to the user's online
// name, which moves between owners like any other. It asks the owner to make that change, and the
// owner answers whether another gateway has the name. If none has, the gateway reports the event.
// backup.go covers a gateway that crashes.

// onlineUsers is the gateway's side.
type onlineUsers struct {
	*peers
	gateway  *gateway
	routes   *routes
	requests *requests

	online  map[string]struct{} // subscribed
	turns   map[string]*turn    // changes without a decision
	due     []*turn
	retries []*turn
	retryAt time.Duration
	cutOff  bool
	gone    [2][]string // the backup keeps these users for one or two more retries, until their webhook is sent
	changed []string    // see takeChanged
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

// users returns the users who are online, or whose change is undecided.
func (ou *onlineUsers) users() []string {
	return slices.AppendSeq(slices.Collect(maps.Keys(ou.online)), maps.Keys(ou.turns))
}

// takeChanged returns the users for whom includes may have changed since the previous call.
func (ou *onlineUsers) takeChanged() []string {
	changed := ou.changed
	ou.changed = nil
	return changed
}

func (ou *onlineUsers) empty() bool { return len(ou.online)+len(ou.turns) == 0 }

func (ou *onlineUsers) includes(user string) bool {
	_, online := ou.online[user]
	return online || ou.turns[user] != nil
}

func (ou *onlineUsers) setInDoubt(user string, online bool) {
	ou.setOnline(user, online)
	ou.turns[user].doubt = true
}

// onlineName differs from the name of every user, because those have no zero byte.
func onlineName(user string) partition.Name { return partition.NameOf(false, []byte("\x00"+user)) }

func (ou *onlineUsers) setOnline(user string, online bool) {
	t := ou.turns[user]
	if t == nil {
		t = &turn{user: user}
		ou.turns[user], ou.due = t, append(ou.due, t)
	}
	t.online, t.again = online, true
	ou.changed = append(ou.changed, user)
}

func (ou *onlineUsers) knownOnline(user string) {
	ou.online[user] = struct{}{}
	ou.gateway.subscribe(onlineName(user))
	ou.changed = append(ou.changed, user)
}

// announceAgain reports all users of this node after an absence, in which they may have been reported as offline.
func (ou *onlineUsers) announceAgain() {
	for _, user := range slices.Sorted(maps.Keys(ou.online)) {
		ou.setInDoubt(user, ou.turns[user] == nil || ou.turns[user].online)
	}
}

func (ou *onlineUsers) askTurns(now time.Duration) {
	was := ou.cutOff
	ou.cutOff = ou.view.Side() != view.Majority
	if was && !ou.cutOff {
		ou.announceAgain()
	}
	if now >= ou.retryAt {
		ou.due, ou.retries, ou.retryAt = append(ou.due, ou.retries...), nil, now+turnRetry
		ou.changed = append(ou.changed, ou.gone[0]...)
		ou.gone = [2][]string{ou.gone[1]}
	}
	var out grouping[*turn]
	count := min(len(ou.due), turnsPerTick)
	for _, t := range ou.due[:count] {
		if owner := ou.decider(t.user); owner != nil {
			out.add(owner, t)
		} else {
			ou.retries = append(ou.retries, t)
		}
	}
	if ou.due = ou.due[count:]; len(ou.due) == 0 {
		ou.due = nil
	}
	for _, g := range out.groups {
		for turns := range slices.Chunk(g.items, turnsPerRecord) {
			ou.askAbout(g.peer, turns)
		}
	}
}

// decider returns the owner of a user's online name; nil if it cannot be asked now.
func (ou *onlineUsers) decider(user string) *peer {
	id := onlineName(user).Partition()
	if owner := ou.routes.ownerOf(id); ou.routes.moveOf(id) == nil && !owner.state.Down() && (owner == ou.self || !owner.Link.Full()) {
		return owner
	}
	return nil
}

func (ou *onlineUsers) askAbout(owner *peer, turns []*turn) {
	users, changes := make([]string, len(turns)), make([]uint64, len(turns))
	for i, t := range turns {
		if users[i], t.again = t.user, false; t.online {
			changes[i] = turnJoin
		}
	}
	ou.sendTurns(owner, Member{}, users, changes, func(i int, result message.Outcome, order uint64) {
		t, online := turns[i], changes[i] == turnJoin
		if result != turnShared && result != turnSole {
			t.doubt, ou.retries = t.doubt || online && result == message.Unreachable, append(ou.retries, t)
			return
		}
		if result == turnSole || t.doubt {
			ou.host.Online(t.user, online || result == turnShared, order)
		}
		if t.again {
			ou.due = append(ou.due, t)
		} else {
			delete(ou.turns, t.user)
		}
		if online { // the owner may have forgotten this node meanwhile, so it is told again
			ou.online[t.user] = struct{}{}
			ou.gateway.subscribe(onlineName(t.user))
		} else {
			delete(ou.online, t.user)
			ou.gateway.unsubscribe(onlineName(t.user))
			ou.gone[1] = append(ou.gone[1], t.user)
		}
	})
}

// sendTurns asks for changes of this node's subscriptions, or checks the users of a failed gateway.
func (ou *onlineUsers) sendTurns(owner *peer, failed Member, users []string, changes []uint64, done func(i int, result message.Outcome, order uint64)) {
	ids, body := make([]partition.ID, len(users)), writer{}
	body.text(failed.Name)
	body.text(failed.Epoch)
	for i, user := range users {
		name := onlineName(user)
		ids[i] = name.Partition()
		body.hash(uint64(name))
		body.uint(changes[i])
	}
	ou.gateway.sendSubscriptions()
	w := writer{kindTurn}
	w.uint(ou.requests.ask(owner, ids, func(a *Answer) {
		order := uint64(0)
		if a != nil && len(a.payloads) > 0 {
			order = newReader(a.payloads[0]).Uint()
		}
		for i := range users {
			done(i, a.result(i), order)
		}
	}))
	ou.send(owner, append(w, body...), true)
}

func (ow *owner) onTurn(from *peer, r *reader) {
	a, failed, epoch := Answer{Serial: r.Uint()}, ow.byName[r.Text()], r.Text()
	if failed != nil && failed.Epoch != epoch {
		failed = nil
	}
	// While this node was cut off or stalled, its peers used other owners. They do not all return at once.
	informed := ow.view.SteadyFor(ow.host.Now()) >= reconnectGrace
	for r.More() {
		name, change, result := r.name(), r.Uint(), turnUndecided
		if informed {
			result = ow.decide(name, change, from, failed)
		}
		a.Results = append(a.Results, result)
	}
	ow.turnOrder = max(ow.turnOrder+1, uint64(ow.host.Wall().UnixMicro()))
	var order writer
	order.uint(ow.turnOrder)
	a.payloads = [][]byte{order}
	ow.sendAnswer(from, &a, true)
}

// decide makes one change. An unreachable gateway keeps its users until its backup has lost it too.
func (ow *owner) decide(name partition.Name, change uint64, from, failed *peer) message.Outcome {
	p := ow.part(name.Partition())
	if !p.settled(ow.live) || !p.followers.has(from.slot) {
		return turnUndecided
	}
	others := 0
	for _, subscriber := range slices.Clone(p.subscribers.of(name)) {
		switch s := subscriber.gateway; {
		case !p.followers.has(s), s == from.slot && change != turnCheck:
		case failed == nil || s != failed.slot:
			others++
		case ow.live.has(s):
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
