package routing

import (
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// holder is the standby's side of an offer; see standby.go. It asks the gateway for its position at one point in the
// order of the name's messages.
type holder struct {
	*peers
	gateway *gateway
	recalls *recalls

	queue   []offer
	queued  map[offerKey]bool
	asking  map[offerKey]bool
	offered map[uint32]bool // the gateways that may have open copies here
}

type offerKey struct {
	name    partition.Name
	gateway uint32 // the hash of its epoch
}

type offer struct {
	offerKey
	epoch string
	query []byte
}

// askingMax keeps most of recallsMax free for clients.
const askingMax = 32

func (hd *holder) onOffer(from *peer, r *reader) {
	gw := hd.gateway
	for r.More() && gw.held.host != nil {
		mode, key := r.Uint(), offerKey{r.name(), hashEpoch(from.Epoch)}
		if mode == offerEnd {
			gw.endCopy(key, readLogPosition(r))
			continue
		}
		query := r.Bytes()
		if !hd.queued[key] && !r.Failed() {
			hd.queued[key], hd.offered[key.gateway] = true, true
			hd.queue = append(hd.queue, offer{key, from.Epoch, query})
		}
	}
	hd.start()
}

// start lets the recalls of clients go first.
func (hd *holder) start() {
	for range len(hd.queue) {
		if len(hd.queue) == 0 || len(hd.asking) >= askingMax || hd.recalls.hasWaiting() {
			return
		}
		o := hd.queue[0]
		hd.queue = hd.queue[1:]
		if hd.asking[o.offerKey] {
			hd.queue = append(hd.queue, o)
			continue
		}
		delete(hd.queued, o.offerKey)
		if hd.offered[o.gateway] {
			hd.ask(o)
		}
	}
}

func (hd *holder) ask(o offer) {
	gw := hd.gateway
	hd.asking[o.offerKey] = true
	gw.beginCopy(o.offerKey)
	hd.recalls.add(&Recall{Name: o.name, Epoch: o.epoch, Query: o.query, forStandby: true,
		Cut: func() { gw.held.cut(o.offerKey) },
		Done: func(answers [][]byte, exact bool) {
			delete(hd.asking, o.offerKey)
			if r := newReader(slices.Concat(answers...)); exact && len(answers) == 1 && hd.offered[o.gateway] {
				gw.openCopy(o.offerKey, readLogPosition(r))
			} else {
				gw.dropCopies(o.name, func(c *heldCopy) bool { return c.state == copyAsked && c.gateway == o.gateway })
			}
			hd.start()
		}})
}

func (hd *holder) onRelieve(from *peer, r *reader) {
	for r.More() {
		hd.gateway.held.abandon(r.partition(), hashEpoch(from.Epoch), hd.host.Now())
	}
}

// restartAt is called when a gateway starts over with this node. It offers its logs again, if it still has them.
func (hd *holder) restartAt(gateway uint32) {
	if hd.offered[gateway] {
		delete(hd.offered, gateway)
		for id := range hd.gateway.held.copies.all {
			hd.gateway.held.abandon(id, gateway, hd.host.Now())
		}
	}
}

func (hd *holder) tick(now time.Duration) {
	hd.gateway.expireHeld(now)
	if len(hd.offered)+len(hd.queue) == 0 {
		return
	}
	members := map[uint32]*peer{}
	for _, p := range hd.sorted {
		if !p.state.Left() {
			members[hashEpoch(p.Epoch)] = p
		}
	}
	for gateway := range hd.offered {
		if members[gateway] == nil {
			hd.restartAt(gateway)
		}
	}
	missing := hd.gateway.held.takeMissing()
	for _, gateway := range slices.Sorted(maps.Keys(missing)) {
		if p := members[gateway]; p != nil {
			hd.sendPartitions(p, kindNotHeld, slices.Sorted(maps.Keys(missing[gateway])))
		}
	}
	hd.start()
	if len(hd.queue) == 0 && hd.queue != nil { // frees the memory of a storm
		hd.queue, hd.queued = nil, map[offerKey]bool{}
	}
}
