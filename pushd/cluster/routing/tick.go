package routing

import "time"

// Tick does the work that depends on time or that is worth collecting. Each stage uses the results of the
// stages before it.
func (n *Node) Tick() {
	now, limits := n.host.Now(), n.host.Limits()
	n.checkMembers(now, limits.Silence)
	n.updateRoutes(now)
	n.expireWaits(now, limits.Silence)
	n.reportLosses(now)
	n.ids.expire(now, limits)
	n.rooms.reconcile()
	n.recalls.tick()
	n.updateOnlineUsers(now)
	if n.gateway.held.host != nil {
		n.standbys.tick(now)
		n.holder.tick()
	}
}

func (n *Node) checkMembers(now, silence time.Duration) {
	n.isolation.noticeAbsence()
	for _, name := range n.view.Tick() {
		w := writer{kindSuspect}
		w.text(name)
		n.sendToOthers(w)
	}
	n.isolation.check(now, silence)
	n.statuses.sendDue(now)
}

// updateRoutes follows the current owners, and releases the messages that have waited for them.
func (n *Node) updateRoutes(now time.Duration) {
	n.reroute()
	starts := n.routes.start()
	if starts {
		n.gateway.follow(n.self, n.routes.ownedBy(n.self))
	}
	n.gateway.followArrived()
	n.entry.endStart(now)
	n.owner.resumePostponed()
}

// expireWaits ends the requests and logins that have waited too long.
func (n *Node) expireWaits(now, silence time.Duration) {
	expired := n.requests.check(now, silence)
	if expired.count() > 0 { // a member's requests end together, which keeps the repeats in order
		n.failRequests(func(q *request) bool { return expired.has(q.to.slot) })
	}
	n.expireMoves(now, silence)
	n.sharing.tick(now, silence)
	n.gateway.expire(now, silence)
	for _, p := range n.entry.stalledOwners(now, silence) {
		n.failRequests(func(q *request) bool { return q.to == p && q.flight != nil })
	}
}

func (n *Node) reportLosses(now time.Duration) {
	n.gateway.reportUnheard()
	n.gateway.sendGapsIfDue(now)
	n.losses.dropped.expire(now)
}

func (n *Node) updateOnlineUsers(now time.Duration) {
	n.backups.sendBackup()
	n.online.askTurns(now)
	n.backups.checkCopies(now)
}
