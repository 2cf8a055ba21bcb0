package routing

import "time"

// An owner keeps the subscriptions of a gateway that is down, so that a crash does not affect the
// names that had no receiver there. But a gateway that has only lost its link keeps accepting
// clients, and the owner would report those users as absent. So the gateway tells the owner, through
// a witness, that it no longer follows. Without a witness, the clients get their gap when the link is back.

// reportCutOff sends that record to an owner that is down. It is repeated, because it is not confirmed.
func (n *Node) reportCutOff(owner *peer, now time.Duration) {
	if !owner.down || owner.left || owner.legacy || n.self.left || now-owner.cutOffAt < witnessEvery {
		return
	}
	if witness := n.witnessFor(owner); witness != nil {
		owner.cutOffAt = now
		n.send(witness, cutOffRecord(owner.Name, n.self.Name, n.self.Epoch, owner.helloSent), true)
	}
}

func cutOffRecord(owner, gateway, epoch string, hello uint64) []byte {
	w := writer{kindCutOff}
	w.text(owner)
	w.text(gateway)
	w.text(epoch)
	w.uint(hello)
	return w
}

// onCutOff is the part of the witness and of the owner.
func (n *Node) onCutOff(from *peer, r *reader) {
	owner, name, epoch, hello := n.byName[r.text()], r.text(), r.text(), r.uint()
	gateway := n.byName[name]
	switch {
	case r.bad || owner == nil || gateway == n.self:
	case owner != n.self:
		if from == gateway && !owner.legacy {
			n.send(owner, cutOffRecord(owner.Name, name, epoch, hello), true)
		}
	default:
		n.heardOf[name] = n.host.Now()
		// A record about an earlier hello is late: the gateway has followed again since.
		if gateway != nil && epoch == gateway.Epoch && (gateway.down || hello == gateway.helloReceived) {
			n.forgetGateway(gateway)
		}
	}
}

// CutOff reports whether a node has lately said, through a witness, that it cannot reach this node.
// Such a node is running and may have receivers, even if it is no member any more.
func (n *Node) CutOff(name string) bool {
	at, ok := n.heardOf[name]
	return ok && n.host.Now()-at < n.host.Limits().Silence+3*witnessEvery
}
