package routing

import (
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// HoldingHost is what a node needs to be a standby; see standby.go. It does the work of these calls in order, like that
// of Host.Deliver. A gateway is a small number that identifies a member.
type HoldingHost interface {
	// Offered applies the offers of a gateway.
	Offered(gateway int, offers []Offer)
	// Abandon says that a gateway no longer needs this node to hold the logs of some names.
	Abandon(gateway int, names func(partition.Name) bool)
	// LoseHeld is like Host.Missed for the names of Node.Hold.
	LoseHeld(names func(partition.Name) bool)
	// Repeated takes the bodies of messages that have arrived again, and had first arrived before the cut of a Recall.
	Repeated(bodies [][]byte)
	// Copying reports whether the work for any offer is unfinished.
	Copying() bool
}

// holder is the standby's side of the offers. It passes them on to the host, which has the logs.
type holder struct {
	*peers
	logs    HoldingHost
	offered map[slot]string // the gateways for which the host may hold logs, with their epochs
	fences  []Ticket        // are answered when the host has copied the logs of all earlier offers
}

func (hd *holder) onOffer(from *peer, r *reader) {
	var offers []Offer
	for r.More() {
		offers = append(offers, readOffer(r))
	}
	if hd.logs != nil && !r.Failed() {
		hd.offered[from.slot] = from.Epoch
		hd.logs.Offered(int(from.slot), offers)
	}
}

func (hd *holder) onFence(from *peer, r *reader) {
	hd.fences = append(hd.fences, Ticket{from: from, serial: r.Uint()})
	hd.host.Wake()
}

func (hd *holder) onRelieve(from *peer, r *reader) {
	relieved := map[partition.ID]bool{}
	for r.More() {
		relieved[r.partition()] = true
	}
	if _, ok := hd.offered[from.slot]; ok {
		hd.logs.Abandon(int(from.slot), func(name partition.Name) bool { return relieved[name.Partition()] })
	}
}

// restartAt is called when a gateway starts over with this node. It offers its logs again, if it still has them.
func (hd *holder) restartAt(gateway slot) {
	if _, ok := hd.offered[gateway]; ok {
		delete(hd.offered, gateway)
		hd.logs.Abandon(int(gateway), func(partition.Name) bool { return true })
	}
}

func (hd *holder) tick() {
	for _, gateway := range slices.Sorted(maps.Keys(hd.offered)) {
		if p := hd.bySlot[gateway]; p == nil || p.state.Left() || p.Epoch != hd.offered[gateway] {
			hd.restartAt(gateway)
		}
	}
	if len(hd.fences) > 0 && hd.logs.Copying() {
		hd.host.Wake()
		return
	}
	for _, t := range hd.fences {
		if hd.bySlot[t.from.slot] == t.from {
			hd.sendAnswer(t.from, &Answer{Serial: t.serial, Results: []message.Outcome{recallExact}}, true)
		}
	}
	hd.fences = nil
}
