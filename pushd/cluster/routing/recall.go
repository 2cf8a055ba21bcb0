package routing

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// Recall asks the other gateways of a name about their logs. The request passes through the name's owner, which puts it
// at one point in the order of the name's messages: the other gateways have all messages before that point, and this
// gateway gets all after it.
type Recall struct {
	Name  partition.Name // subscribed or held by this node
	Epoch string         // of the only gateway to ask, if that has the name; may be empty
	Query []byte         // for Host.ReadReplay on the other gateways

	// Cut is called at that point. It is called again if the request is repeated.
	Cut func()
	// Done receives the answers. If exact is false, messages may be missing from both gateways.
	Done func(answers [][]byte, exact bool)

	lost      time.Duration // the longest wait for a node that has failed, which does not count against the recall
	began     time.Duration
	owner     *peer // of the current request
	overtaken bool  // see noteDelivery
}

type recalls struct {
	*peers
	gateway   *gateway
	routes    *routes
	requests  *requests
	isolation *isolation

	queued    []*Recall
	postponed []*Recall                    // until the next tick, so that each new recall does not try them all again
	active    map[uint64]*Recall           // by serial
	uncut     map[partition.Name][]*Recall // the active ones whose cut has not arrived
}

// recallsMax limits the requests under way, and with them the size of the answers.
const recallsMax = 256

// The results of a recall or read request.
const (
	recallExact message.Outcome = iota
	recallInexact
	recallRetry
)

func (rc *recalls) add(c *Recall) {
	c.began = rc.host.Now()
	rc.queued = append(rc.queued, c)
	rc.start()
}

func (rc *recalls) start() {
	for len(rc.queued) > 0 && len(rc.active) < recallsMax {
		c := rc.queued[0]
		rc.queued = rc.queued[1:]
		if rc.routes.moveOf(c.Name.Partition()) != nil {
			rc.retryRecall(c)
		} else {
			rc.sendRecall(c)
		}
	}
}

func (rc *recalls) retryRecall(c *Recall) {
	if rc.host.Now()-c.began-c.lost > 2*rc.host.Limits().Silence {
		c.Done(nil, false)
		return
	}
	rc.postponed = append(rc.postponed, c)
	rc.host.Wake()
}

// tick tries the postponed recalls again, ahead of the younger ones.
func (rc *recalls) tick() {
	if len(rc.postponed) > 0 {
		rc.queued, rc.postponed = append(rc.postponed, rc.queued...), nil
	}
	rc.start()
}

// insists reports whether a recall still waits for an exact result. It does so for longer than the nodes need to
// replace an owner that has just failed.
func (rc *recalls) insists(c *Recall) bool {
	return rc.host.Now()-c.began-c.lost <= rc.host.Limits().Silence*3/2
}

// hadDetour reports whether a message that went around an owner may still have been on its way to the old gateway at a
// time. That also happens when a node returns, until all entry nodes have linked to it.
func (rc *recalls) hadDetour(id partition.ID, owner *peer, at time.Duration) bool {
	detour := rc.gateway.lastDetour(id, owner)
	return detour != 0 && detour >= at-rc.host.Limits().Silence
}

func (rc *recalls) sendRecall(c *Recall) {
	id, silence := c.Name.Partition(), rc.host.Limits().Silence
	owner, sent := rc.routes.ownerOf(id), rc.host.Now()
	var serial uint64
	serial = rc.requests.ask(owner, nil, func(a *Answer) {
		delete(rc.active, serial)
		rc.removeUncut(c)
		detour := rc.hadDetour(id, owner, sent)
		if a == nil || a.result(0) == recallRetry || c.overtaken {
			c.lost = max(c.lost, min(rc.host.Now()-sent, silence))
			rc.retryRecall(c)
			return
		}
		trouble := rc.gateway.lastTrouble(id)
		c.Done(a.payloads, a.result(0) == recallExact && !detour && (trouble == 0 || trouble < c.began-silence))
		rc.start()
	})
	c.owner, c.overtaken = owner, false
	rc.active[serial] = c
	rc.uncut[c.Name] = append(rc.uncut[c.Name], c)
	w := writer{kindRecall}
	w.uint(serial)
	w.hash(uint64(c.Name))
	w.bool(!rc.insists(c)) // the owner is to go ahead even if the result is not exact
	w.text(c.Epoch)
	w.bytes(c.Query)
	rc.gateway.sendSubscriptions()
	rc.send(owner, w, true)
}

func (rc *recalls) onCut(r *reader) {
	if c := rc.active[r.Uint()]; c != nil {
		rc.removeUncut(c)
		rc.gateway.noteCut(c.Name, c.owner)
		c.Cut()
	}
}

func (rc *recalls) removeUncut(c *Recall) {
	rc.uncut[c.Name] = slices.DeleteFunc(rc.uncut[c.Name], func(other *Recall) bool { return other == c })
	if len(rc.uncut[c.Name]) == 0 {
		delete(rc.uncut, c.Name)
	}
}

// noteDelivery finds the recalls that must be repeated. A cut has a place only among the messages of its owner: a
// message from the next owner can arrive before the cut, although the old gateway got it after it was read.
func (rc *recalls) noteDelivery(from *peer, messages []Message) {
	if len(rc.uncut) == 0 {
		return
	}
	for i := range messages {
		for _, c := range rc.uncut[messages[i].To] {
			c.overtaken = c.overtaken || c.owner != from
		}
	}
}

// onRecall is the owner's part. The result is exact if the partition was settled here throughout.
func (ow *owner) onRecall(from *peer, r *reader) {
	answer := Answer{Serial: r.Uint(), Results: []message.Outcome{recallExact}}
	name, forced, epoch, query := r.name(), r.Bool(), r.Text(), r.Bytes()
	worsen := func(to message.Outcome) {
		if to == recallRetry && forced {
			to = recallInexact
		}
		answer.Results[0] = max(answer.Results[0], to)
	}
	check := func() {
		if !ow.part(name.Partition().Ordering()).settled(ow.live) || from != ow.self && from.Link.Full() || ow.bypassesOwner(name) {
			worsen(recallRetry)
		}
	}
	// A name has the same positions on all nodes, so a holder that may lack messages counts only if no other holder has the log.
	var doubtful [][]byte
	waiting := 1
	ow.serving++
	finish := func() {
		if waiting--; waiting == 0 {
			if answer.payloads == nil && doubtful != nil {
				answer.payloads = doubtful
				worsen(recallInexact)
			}
			if check(); answer.Results[0] == recallRetry {
				answer.payloads = nil
			}
			ow.serving--
			ow.sendAnswer(from, &answer, true)
		}
	}
	defer finish()
	if check(); answer.Results[0] == recallRetry {
		return
	}
	cut := writer{kindCut}
	cut.uint(answer.Serial)
	ow.send(from, cut, false)
	for _, holder := range ow.holders(name, epoch, from) {
		waiting++
		w := writer{kindRead}
		w.uint(ow.requests.ask(holder, nil, func(a *Answer) {
			switch {
			case a == nil: // a gateway that has stopped has passed its buffers on
				worsen(recallRetry)
			case a.result(0) == recallInexact:
				doubtful = append(doubtful, a.payloads...)
			default:
				worsen(a.result(0))
				answer.payloads = append(answer.payloads, a.payloads...)
			}
			finish()
		}))
		w.bytes(query)
		ow.send(holder, w, true)
	}
}

// bypassesOwner reports whether bounced messages or their markers may be on their way to a reachable gateway of a name.
func (ow *owner) bypassesOwner(name partition.Name) bool {
	now := ow.host.Now()
	return slices.ContainsFunc(ow.receivers(name), func(s slot) bool {
		gateway := ow.bySlot[s]
		if gateway.bouncedAt == 0 || !ow.live.has(s) {
			return false
		}
		if slices.ContainsFunc(ow.sorted, func(entry *peer) bool {
			return entry.bypassed.has(s) && ow.live.has(entry.slot) && entry.state.Unresponsive()
		}) {
			gateway.bouncedAt = now // that entry node may not have read the bounce yet
		}
		return gateway.bouncing > 0 || gateway.bouncedAt > now-ow.orderWait()
	})
}

// holders returns the gateway with an epoch or, if that has no subscription, all other subscribers of the name.
func (ow *owner) holders(name partition.Name, epoch string, except *peer) (all []*peer) {
	for _, s := range ow.receivers(name) {
		if p := ow.bySlot[s]; p != except && ow.live.has(s) {
			all = append(all, p)
		}
	}
	if i := slices.IndexFunc(all, func(p *peer) bool { return p.Epoch == epoch }); i >= 0 {
		return all[i : i+1]
	}
	return all
}

func (rc *recalls) replayRead(t Ticket, buffer []byte) {
	a := Answer{Serial: t.serial, Results: []message.Outcome{recallExact}}
	switch {
	case buffer == nil:
	case t.from != rc.self && t.from.Link.Full(), rc.isolation.awaitsMarkers():
		a.Results[0] = recallRetry
	case rc.isolation.knowsOfStrangers():
		a.Results[0], a.payloads = recallInexact, [][]byte{buffer}
	default:
		a.payloads = [][]byte{buffer}
	}
	rc.sendAnswer(t.from, &a, true)
}
