package fleet

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// An owner sends a retained message to all reachable nodes. A node that is new, or was cut off, gets the values
// that it lacks when its links come up.
const (
	kindRetained byte = 'V' // a value of package retained

	// retainedSenders is how many nodes send each value, so that a large fleet does not flood a new node.
	retainedSenders = 3
)

// shareRetained sends a node this node's share of the last values, in the background. The fleet's lock is held.
func (p *peer) shareRetained() {
	round := p.sharing.Add(1)
	go func() { // ends with the values, or when the link fails or comes up again
		senders := p.f.takers()
		for _, v := range p.f.router.Retained.All() {
			if !p.sends(v.Group, senders) {
				continue
			}
			for p.sharing.Load() == round && p.Stats().Bytes > p.f.Knobs.Bytes.Get()/4 { // leaves room for messages
				if time.Sleep(10 * time.Millisecond); !p.Stats().Up || p.Ready() != nil && !p.Full() {
					return
				}
			}
			if p.sharing.Load() != round || p.Reply(v.Append(handover.Enc{kindRetained})) != nil {
				return
			}
		}
	}()
}

// sends reports whether this node is among the first senders of a group's value by rendezvous hashing. A node that
// reaches fewer senders only sends more.
func (p *peer) sends(group string, senders []*peer) bool {
	rank := func(node string) partition.Name { return partition.NameOf(true, []byte(node+"\n"+group)) }
	own, before := rank(p.f.Node), 0
	for _, other := range senders {
		if other != p && rank(other.node) > own {
			before++
		}
	}
	return before < retainedSenders
}
