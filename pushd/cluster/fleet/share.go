package fleet

import (
	"encoding/json"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// Every node holds all last values, bans and membership overrides. A node that is new, or was cut off, gets them from
// the others when its links come up.
const (
	kindRetained byte = 'V' // a value of package retained
	kindOrder    byte = 'Q' // a router.Order

	// retainedSenders is how many nodes send each record, so that a large fleet does not flood a new node.
	retainedSenders = 3

	// adoptFor is how long after its start a node takes orders from others. Orders have no version, so later a
	// node that was cut off could bring back a ban that has been lifted.
	adoptFor = 2 * time.Minute
)

// share sends a node this node's share of the orders and last values, in the background. The fleet's lock is held.
func (p *peer) share() {
	round := p.sharing.Add(1)
	send := func(record []byte) bool {
		for p.sharing.Load() == round && p.Stats().Bytes > p.f.Knobs.Bytes.Get()/4 { // leaves room for messages
			if time.Sleep(10 * time.Millisecond); !p.Stats().Up || p.Ready() != nil && !p.Full() {
				return false
			}
		}
		return p.sharing.Load() == round && p.Reply(record) == nil
	}
	go func() { // ends with the records, or when the link fails or comes up again
		senders := p.f.takers()
		for _, o := range p.f.router.Orders.All() {
			text, _ := json.Marshal(o) // strings and numbers
			if p.sends(o.User, senders) && !send(append([]byte{kindOrder}, text...)) {
				return
			}
		}
		for _, v := range p.f.router.Retained.All() {
			if p.sends(v.Group, senders) && !send(v.Append(handover.Enc{kindRetained})) {
				return
			}
		}
	}()
}

func (f *Fleet) adopt(record []byte) {
	var o router.Order
	if time.Since(f.began) < adoptFor && json.Unmarshal(record, &o) == nil && f.router.Orders.Adopt(o) && f.Adopted != nil &&
		len(f.router.Sessions(o.User)) > 0 {
		go f.Adopted(o) // it waits briefly for the loops
	}
}

// sends reports whether this node is among the first senders of a name's record by rendezvous hashing. A node that
// reaches fewer senders only sends more.
func (p *peer) sends(name string, senders []*peer) bool {
	rank := func(node string) partition.Name { return partition.NameOf(true, []byte(node+"\n"+name)) }
	own, before := rank(p.f.Node), 0
	for _, other := range senders {
		if other != p && rank(other.node) > own {
			before++
		}
	}
	return before < retainedSenders
}
