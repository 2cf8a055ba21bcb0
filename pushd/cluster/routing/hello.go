package routing

import (
	"cmp"
	"time"
)

// greeting is the state of the hello records between this node and a member.
type greeting struct {
	previous   bool          // it runs release 0.3.0
	current    bool          // it runs a later release, and has stated its epoch itself: the keepers may be down
	unmet      bool          // it may still rely on the subscriptions of this node's previous process
	upgradedAt time.Duration // when its successor process responded

	announcesSharing   bool // it runs release 0.5.0 or later; see sharing
	broadcastsDirectly bool // it runs release 0.6.0 or earlier, whose broadcasts pass through no owner
	answersBounces     bool // it runs a release after 0.7.0; see awaitBounce

	firstHello, helloSent, helloReceived uint64 // serials
}

// hello is the record with which a node starts over with a member.
type hello struct {
	serial      uint64
	outage      outage // of the sender's previous stream
	current     bool   // false for release 0.3.0, which sends neither its epoch nor outage.downAt
	epoch       string
	outnumbered bool // see peer

	announcesSharing bool
	shared           []byte // a partition.Set
	ordersBroadcasts bool
	answersBounces   bool
}

func readHello(r *reader, now time.Duration) hello {
	h := hello{serial: r.Uint(), outage: outage{failedAt: r.time(now)}}
	r.Text() // the receiver's epoch, for release 0.3.0
	h.current = r.More()
	h.outage.downAt = h.outage.failedAt
	if h.current {
		h.epoch, h.outage.downAt, h.outnumbered = r.Text(), r.time(now), r.Bool()
	}
	h.announcesSharing = r.More()
	if h.announcesSharing {
		h.shared = r.Bytes()
	}
	h.ordersBroadcasts = r.More() && r.Bool()
	h.answersBounces = r.More() && r.Bool()
	return h
}

// greet starts over with a member: it forgets what this node has told it, and is told again.
func (n *Node) greet(p *peer) {
	n.gateway.sendSubscriptions()
	p.helloSent = n.nextSerial()
	p.firstHello = cmp.Or(p.firstHello, p.helloSent)
	w, now := writer{kindHello}, n.host.Now()
	w.uint(p.helloSent)
	w.time(p.outage.failedAt, now)
	w.text(p.Epoch)
	w.text(n.self.Epoch)
	w.time(p.outage.downAt, now)
	w.bool(p.outnumbered)
	w.bytes(n.sharing.ownBytes())
	w.bool(true) // ordersBroadcasts
	w.bool(true) // answersBounces
	n.send(p, w, true)
	n.statuses.greet(p)
	p.outage, p.outnumbered = outage{}, false
	n.backups.restartAt(p)
	n.gateway.follow(p, n.routes.ownedBy(p))
}

func (n *Node) onHello(from *peer, r *reader) {
	now := n.host.Now()
	h := readHello(r, now)
	if r.Failed() {
		return
	}
	n.isolation.noticeAbsence()
	failed := h.outage.failedAt != 0
	if h.current {
		if failed && h.epoch == from.Epoch {
			n.isolation.noteSurvivor()
		}
		if h.outnumbered {
			n.isolation.noteOutnumbered(from, h.outage)
		}
		n.setEpoch(from, h.epoch)
	} else if !from.previous { // it has skipped the markers in the current form
		from.requeueMarkers()
	}
	from.current, from.previous = h.current, !h.current
	from.announcesSharing = h.announcesSharing
	from.broadcastsDirectly = !h.ordersBroadcasts
	from.answersBounces = h.answersBounces
	n.sharing.merge(h.shared)
	n.losses.markOutdated(from, h.outage)
	from.outdated = outage{}
	n.owner.forgetGateway(from)
	n.backups.orphan(from.Name)
	from.helloReceived = h.serial
	n.view.SetLeft(from.state, false)
	n.classify(from)
	n.losses.sendMarkers(from)
	n.owner.confirm(from, h.serial, nil)

	// Answers, confirmations and subscriptions from the member may be lost.
	if failed && !from.state.Down() {
		n.failRequests(func(q *request) bool { return q.to == from })
		n.greet(from)
	}
}

func (n *Node) onConfirm(from *peer, r *reader) {
	serial := r.Uint()
	if serial > n.serial || serial < n.firstSerial { // meant for this node's previous process
		return
	}
	n.gateway.noteConfirmed(from, serial, r)
	from.confirmMarkers(serial)
	if from.firstHello != 0 && serial >= from.firstHello {
		n.setUnmet(from, false)
	}
	n.advanceMoves()
	n.gateway.recheckUpTo(&from.waiters, from.confirmed)
}
