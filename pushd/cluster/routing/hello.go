package routing

import (
	"cmp"
	"time"

	"github.com/pushfleet/pushfleet/internal/system/build"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// greeting is the state of the hello records between this node and a member.
type greeting struct {
	greeted     bool          // its hello has arrived, and has stated its epoch: the keepers may be down
	tooOld      error         // set if its last hello was that of a release before build.Oldest
	lastRelease bool          // it runs the release build.Oldest
	unmet       bool          // it may still rely on the subscriptions of this node's previous process
	upgradedAt  time.Duration // when its successor process responded

	firstHello, helloSent, helloReceived uint64 // serials
}

// hello is the record with which a node starts over with a member.
type hello struct {
	serial      uint64
	outage      outage // of the sender's previous stream
	epoch       string
	outnumbered bool   // see peer
	shared      []byte // a partition.Set
	release     string // a build.Version
	hasRelease  bool   // release 0.9.0 does not state it
}

// helloFlags is the number of flags that are always set. Release 0.9.0 reads them by position, and ends its hello with them.
const helloFlags = 3

// readHello fails for the hello of a release before 0.9.0, which is shorter.
func readHello(r *reader, now time.Duration) hello {
	h := hello{serial: r.Uint(), outage: outage{failedAt: r.time(now)}}
	r.Text() // unused
	h.epoch = r.Text()
	h.outage.downAt = r.time(now)
	h.outnumbered = r.Bool()
	h.shared = r.Bytes()
	for range helloFlags {
		r.Bool()
	}
	h.release = "0.9.0"
	if r.More() {
		h.release, h.hasRelease = r.Text(), true
	}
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
	w.text("") // unused
	w.text(n.self.Epoch)
	w.time(p.outage.downAt, now)
	w.bool(p.outnumbered)
	w.bytes(n.sharing.ownBytes())
	for range helloFlags {
		w.bool(true)
	}
	w.text(build.Version)
	n.send(p, w, true)
	n.statuses.greet(p)
	p.outage, p.outnumbered = outage{}, false
	n.backups.restartAt(p)
	n.standbys.restartAt(p)
	n.gateway.follow(p, n.routes.ownedBy(p))
}

func (n *Node) onHello(from *peer, r *reader) {
	now := n.host.Now()
	h := readHello(r, now)
	from.tooOld = build.Check("the node "+from.Name, h.release)
	if r.Failed() {
		from.tooOld = build.TooOld("the node " + from.Name)
	}
	if from.tooOld != nil {
		n.shutOut(from)
		return
	}
	if last := !h.hasRelease; last != from.lastRelease {
		from.lastRelease = last
		n.revision++
	}
	n.isolation.noticeAbsence()
	failed := h.outage.failedAt != 0
	if failed && h.epoch == from.Epoch {
		n.isolation.noteSurvivor()
		// An owner does not wait for a standby that it cannot reach, and may have failed before it could send its markers.
		n.gateway.loseHeld(&markers{partitions: map[partition.ID]time.Duration{partition.Everyone: always}})
	}
	if h.outnumbered {
		n.isolation.noteOutnumbered(from, h.outage)
	}
	n.setEpoch(from, h.epoch)
	from.greeted = true
	n.sharing.merge(h.shared)
	n.losses.markOutdated(from, h.outage)
	from.outdated = outage{}
	n.owner.forgetGateway(from)
	n.backups.orphan(from.Name)
	n.standbys.restartAt(from)
	n.holder.restartAt(from.slot)
	from.helloReceived = h.serial
	n.view.SetLeft(from.state, false)
	n.classify(from)
	n.losses.sendMarkers(from)
	n.owner.confirm(from, h.serial)

	// Answers, confirmations and subscriptions from the member may be lost.
	if failed && !from.state.Down() {
		n.failRequests(func(q *request) bool { return q.to == from })
		n.greet(from)
	}
}

// shutOut treats a member like one that has stopped, until its link comes up with a process that this node can read.
func (n *Node) shutOut(p *peer) {
	n.view.SetLeft(p.state, true)
	n.owner.forgetGateway(p)
	n.Down(p.Name, 0)
}

func (n *Node) onConfirm(from *peer, r *reader) {
	serial := r.Uint()
	if serial > n.serial || serial < n.firstSerial { // meant for this node's previous process
		return
	}
	from.confirmed = max(from.confirmed, serial)
	from.confirmMarkers(serial)
	if from.firstHello != 0 && serial >= from.firstHello {
		n.setUnmet(from, false)
	}
	n.advanceMoves()
	n.gateway.recheckUpTo(&from.waiters, from.confirmed)
}
