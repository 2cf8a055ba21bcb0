package routing

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// Recall fetches a user's replay buffer from the gateway that a client comes from. The request
// passes through the user's owner, which puts it at one point in the order of the user's messages:
// the old gateway has all messages before that point, and the new gateway gets all after it.
// For a group, it asks the gateways about their logs in the same way.
type Recall struct {
	Name  partition.Name // subscribed by this node
	Epoch string         // of the client's position
	Query []byte         // for Host.ReadReplay on the other gateways

	// Cut is called at that point. It is called again if the request is repeated.
	Cut func()
	// Done receives the buffers. If exact is false, messages may be missing from both gateways.
	Done func(buffers [][]byte, exact bool)

	began time.Duration
}

type recalls struct {
	queued []*Recall
	active map[uint64]*Recall // by serial
}

// recallsMax limits the requests under way, and with them the size of the answers.
const recallsMax = 256

// The results of a recall or read request.
const (
	recallExact message.Outcome = iota
	recallInexact
	recallRetry
)

func (r *recalls) init() { r.active = map[uint64]*Recall{} }

// Recall starts a recall.
func (n *Node) Recall(c *Recall) {
	c.began = n.host.Now()
	n.queued = append(n.queued, c)
	n.startRecalls()
}

func (n *Node) startRecalls() {
	for left := len(n.queued); left > 0 && len(n.active) < recallsMax; left-- {
		c := n.queued[0]
		if n.queued = n.queued[1:]; n.moveOf(c.Name.Partition()) != nil {
			n.retryRecall(c)
		} else {
			n.sendRecall(c)
		}
	}
}

func (n *Node) retryRecall(c *Recall) {
	if n.host.Now()-c.began > 2*n.host.Limits().Silence {
		c.Done(nil, false)
		return
	}
	n.queued = append(n.queued, c)
	n.host.Wake()
}

func (n *Node) sendRecall(c *Recall) {
	id, silence := c.Name.Partition(), n.host.Limits().Silence
	owner := n.ownerOf(id)
	var serial uint64
	serial = n.ask(owner, nil, func(a *Answer) {
		delete(n.active, serial)
		if a == nil || a.result(0) == recallRetry {
			n.retryRecall(c)
			return
		}
		trouble := max(n.troubleAt[id], n.troubleAt[partition.Everyone])
		c.Done(a.payloads, a.result(0) == recallExact && (trouble == 0 || trouble < c.began-silence))
		n.startRecalls()
	})
	n.active[serial] = c
	w := writer{kindRecall}
	w.uint(serial)
	w.hash(uint64(c.Name))
	w.bool(n.host.Now()-c.began > silence) // the owner is to go ahead even if the result is not exact
	w.text(c.Epoch)
	w.bytes(c.Query)
	n.sendSubscriptions()
	n.send(owner, w, true)
}

func (n *Node) onCut(r *reader) {
	if c := n.active[r.uint()]; c != nil {
		c.Cut()
	}
}

// onRecall is the owner's part. The result is exact if the partition was settled here throughout.
func (n *Node) onRecall(from *peer, r *reader) {
	answer := Answer{Serial: r.uint(), Results: []message.Outcome{recallExact}}
	name, forced, epoch, query := r.name(), r.bool(), r.text(), r.bytes()
	worsen := func(to message.Outcome) {
		if to == recallRetry && forced {
			to = recallInexact
		}
		answer.Results[0] = max(answer.Results[0], to)
	}
	check := func() {
		if !n.settled(n.parts[name.Partition()]) || from != n.self && from.Link.Full() {
			worsen(recallRetry)
		} else if n.mixed() {
			worsen(recallInexact)
		}
	}
	waiting := 1
	n.serving++
	finish := func() {
		if waiting--; waiting == 0 {
			if check(); answer.Results[0] == recallRetry {
				answer.payloads = nil
			}
			n.serving--
			n.send(from, answer.Record(), true)
		}
	}
	defer finish()
	if check(); answer.Results[0] == recallRetry {
		return
	}
	cut := writer{kindCut}
	cut.uint(answer.Serial)
	n.send(from, cut, false)
	for _, holder := range n.holders(name, epoch, from) {
		waiting++
		w := writer{kindRead}
		w.uint(n.ask(holder, nil, func(a *Answer) {
			if a == nil { // a gateway that has stopped has passed its buffers on
				worsen(recallRetry)
			} else {
				worsen(a.result(0))
				answer.payloads = append(answer.payloads, a.payloads...)
			}
			finish()
		}))
		w.bytes(query)
		n.send(holder, w, true)
	}
}

// holders returns the gateway that issued a position or, if that is gone, all other subscribers of the user.
func (n *Node) holders(name partition.Name, epoch string, except *peer) (all []*peer) {
	for _, s := range n.receivers(name) {
		if p := n.bySlot[s]; p != except && n.live.has(s) {
			all = append(all, p)
		}
	}
	if i := slices.IndexFunc(all, func(p *peer) bool { return push.SameEpoch(epoch, p.Epoch) }); i >= 0 {
		return all[i : i+1]
	}
	return all
}

// ReplayRead answers a call of Host.ReadReplay. buffer is nil if this node does not know the position.
func (n *Node) ReplayRead(t Ticket, buffer []byte) {
	a := Answer{Serial: t.serial, Results: []message.Outcome{recallExact}}
	switch {
	case buffer == nil:
	case t.from != n.self && t.from.Link.Full():
		a.Results[0] = recallRetry
	default:
		a.payloads = [][]byte{buffer}
	}
	n.send(t.from, a.Record(), true)
}
