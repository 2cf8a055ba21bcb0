package routing

import (
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// holder is the standby's side of an offer; see standby.go. It copies the log at one point in the order of the name's
// messages.
type holder struct {
	*peers
	gateway *gateway
	recalls *recalls

	queue   []offer
	queued  map[offerID]bool
	asking  map[offerKey]*offer
	offered map[uint32]bool // the gateways that may have open copies here
	count   uint64          // of all offers so far
	fences  []*fence
}

type offerKey struct {
	name    partition.Name
	gateway uint32 // the hash of its epoch
}

type offerID struct {
	offerKey
	passed bool // the log is not the gateway's own; see pass_on.go
}

type offer struct {
	offerID
	number      uint64
	epoch, text string
}

// fence is a request that is answered when a gateway's earlier offers have ended.
type fence struct {
	Ticket
	gateway uint32
	last    uint64 // the number of the last offer before it
	left    int
	failed  bool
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
		o := offer{offerID: offerID{key, mode == offerPass}, epoch: from.Epoch}
		if !o.passed {
			o.text = r.Text()
		}
		if !hd.queued[o.offerID] && !r.Failed() {
			hd.count++
			o.number = hd.count
			hd.queued[o.offerID], hd.offered[key.gateway] = true, true
			hd.queue = append(hd.queue, o)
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
		if hd.asking[o.offerKey] != nil {
			hd.queue = append(hd.queue, o)
			continue
		}
		delete(hd.queued, o.offerID)
		if hd.offered[o.gateway] {
			hd.ask(&o)
		} else {
			hd.end(&o, false)
		}
	}
}

func (hd *holder) ask(o *offer) {
	gw := hd.gateway
	hd.asking[o.offerKey] = o
	gw.beginCopy(o.offerKey)
	hd.recalls.add(&Recall{Name: o.name, Epoch: o.epoch, Query: gw.held.copyQuery(o), forStandby: true,
		Cut: func() { gw.held.cut(o.offerKey) },
		Done: func(answers [][]byte, exact bool) {
			delete(hd.asking, o.offerKey)
			copied := exact && len(answers) == 1 && hd.offered[o.gateway] && gw.applyCopy(o.offerID, answers[0])
			if !copied {
				gw.removeCopies(o.name, func(c *heldCopy) bool { return c.state == copyAsked && c.gateway == o.gateway })
			}
			if !copied && !o.passed { // a stopping node learns of the failure from its fence
				gw.held.noteMissing(o.offerKey)
			}
			hd.end(o, copied || exact && len(answers) == 0) // without an answer, the log has ended meanwhile
			hd.start()
		}})
}

func (hd *holder) onCopyQuery(t Ticket, query []byte) {
	q, h := readCopyQuery(query), &hd.gateway.held
	if h.host == nil || q.epoch != hd.self.Epoch { // the owner asks all subscribers if that gateway is not among them
		hd.recalls.replayRead(t, nil)
		return
	}
	copied := &LogCopy{limits: h.host.HoldLimits(), before: q.before}
	if q.passed {
		hd.recalls.replayRead(t, h.copyEnded(q.name, copied, hd.host.Now()))
	} else {
		h.host.ReadLog(t, !q.name.IsUser(), q.text, copied)
	}
}

func (hd *holder) onFence(from *peer, r *reader) {
	f := &fence{Ticket: Ticket{from: from, serial: r.Uint()}, gateway: hashEpoch(from.Epoch), last: hd.count}
	for i := range hd.queue {
		if f.covers(&hd.queue[i]) {
			f.left++
		}
	}
	for _, o := range hd.asking {
		if f.covers(o) {
			f.left++
		}
	}
	hd.fences = append(hd.fences, f)
	hd.host.Wake()
}

func (f *fence) covers(o *offer) bool { return o.gateway == f.gateway && o.number <= f.last }

func (hd *holder) end(o *offer, succeeded bool) {
	for _, f := range hd.fences {
		if f.covers(o) {
			f.left--
			f.failed = f.failed || !succeeded
			hd.host.Wake()
		}
	}
}

// answerFences follows the records that ask for new offers, so that a stopping gateway waits for those too.
func (hd *holder) answerFences() {
	hd.fences = slices.DeleteFunc(hd.fences, func(f *fence) bool {
		if f.left == 0 && hd.bySlot[f.from.slot] == f.from {
			a := Answer{Serial: f.serial, Results: []message.Outcome{recallExact}}
			if f.failed {
				a.Results[0] = recallRetry
			}
			hd.sendAnswer(f.from, &a, true)
		}
		return f.left == 0
	})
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
	defer hd.answerFences()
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
		hd.queue, hd.queued = nil, map[offerID]bool{}
	}
}
