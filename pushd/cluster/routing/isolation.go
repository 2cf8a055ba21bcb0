package routing

import (
	"cmp"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/cluster/view"
)

// A gateway that was stalled, was dropped by the keepers or reaches no majority may be the node that has
// failed. It then needs a confirmation from each member, which follows that member's markers. Without
// one it sends the gap itself.

// isolation decides whether this gateway can show that it has missed nothing.
type isolation struct {
	*peers
	gateway *gateway
	routes  *routes

	episode     *episode      // nil while no confirmations are needed
	goneAt      time.Duration // when a member last restarted or was removed without a graceful stop
	strangersAt time.Duration // since when members list nodes that this node does not know; 0 if they do not
	incomplete  bool          // see lacksMembers
	rejoinedAt  time.Duration // the last gap of noteOutnumbered
	lastCut     outage        // from the earliest possible start to the end of the last episode in a minority
}

type episode struct {
	began, lastAt time.Duration
	completeUntil time.Duration // see collectProofs
	gapAt         time.Duration // the last gap; 0 if there was none
	outnumbered   bool          // the unreachable members may be a majority, which relies on old subscriptions
	ownFault      bool          // there is a sign that this node has failed rather than the others
	unconfirmed   bool          // a member is gone, and with it any markers

	// Unknown nodes that must become members and confirm, with their reported epoch, or 0 if there were several.
	strangers map[uint32]uint32
	// The epochs of the members that were dropped before they had confirmed, by name. They may still return.
	dropped map[string]string
}

// proof is the progress of one member during an episode. In a slow fleet, an episode can last for minutes although
// every member confirms every few seconds.
type proof struct {
	serial  uint64 // that the member was asked to confirm; 0 if there is none
	askedAt time.Duration
	until   time.Duration // the member has sent all markers that it had at this time
}

// isolationMax is how long an isolated node waits before it sends a gap. By then the keepers have
// removed the other nodes if it is those that have failed.
func isolationMax(silence time.Duration) time.Duration { return max(15*time.Second, 2*silence) }

func (is *isolation) extend() *episode {
	now := is.host.Now()
	if is.episode == nil {
		is.episode = &episode{began: now, strangers: map[uint32]uint32{}, dropped: map[string]string{}}
	}
	is.episode.lastAt = now
	return is.episode
}

func (is *isolation) active() bool { return is.episode != nil }

// inherit continues the isolation of the previous process, whose confirmations cannot arrive any more.
func (is *isolation) inherit() {
	e := is.extend()
	e.ownFault, e.unconfirmed = true, true
}

// noticeAbsence must be called before any news about a member is applied.
func (is *isolation) noticeAbsence() {
	since := is.view.TakeAbsence()
	if since == 0 {
		return
	}
	e := is.extend()
	e.ownFault, e.unconfirmed = true, e.unconfirmed || is.goneAt > since
	if is.view.TakeMissedStart() { // that run may have ended unseen, and with it its markers
		e.unconfirmed = true
	}
	for _, p := range is.sorted {
		if p != is.self && !p.state.Left() {
			p.awaited = is.gateway.askToConfirm(p)
		}
	}
}

// noticeStrangers allows a node that has keepers some time to get their latest list.
func (is *isolation) noticeStrangers(now, silence time.Duration) {
	var strangers []stranger
	for _, p := range is.sorted {
		if is.live.has(p.slot) {
			strangers = append(strangers, p.strangers...)
		}
	}
	if strangers == nil {
		is.strangersAt, is.incomplete = 0, false
		return
	}
	is.strangersAt = cmp.Or(is.strangersAt, now)
	is.incomplete = !is.view.HasKeepers() || now-is.strangersAt >= silence
	if is.incomplete {
		epochs := is.extend().strangers
		for _, s := range strangers {
			if earlier, ok := epochs[s.hash]; ok && earlier != s.epoch {
				s.epoch = 0
			}
			epochs[s.hash] = s.epoch
		}
	}
}

// lacksMembers reports whether the fleet has a node that this node does not know, and so cannot send to.
func (is *isolation) lacksMembers() bool { return is.incomplete }

func (is *isolation) check(now, silence time.Duration) {
	is.noticeStrangers(now, silence)
	if !is.view.HasKeepers() && is.view.SteadyFor(now) >= silence {
		for _, p := range is.sorted {
			p.outnumbered = p.state.Down()
		}
	}
	cutOff := !is.self.state.Left() && is.view.Side() != view.Majority
	if cutOff {
		e := is.extend()
		e.outnumbered = e.outnumbered || is.view.Side() == view.Minority
		for _, p := range is.sorted {
			if p.state.Down() && !p.state.Left() {
				p.awaited = is.serial + 1                         // the next hello
				e.outnumbered = e.outnumbered || p.confirmed == 0 // it may not count this node at all
			}
		}
	}
	e := is.episode
	if e == nil {
		return
	}
	e.ownFault = e.ownFault || !is.view.HasKeepers()
	waiting := len(e.dropped) > 0 || slices.ContainsFunc(is.sorted, (*peer).owesConfirmation)
	completeUntil := is.collectProofs(now, silence)
	switch {
	case !cutOff && !is.incomplete:
		if is.unmet == 0 && (!waiting || now-e.lastAt >= 2*silence) {
			is.end(e.unconfirmed || waiting || len(e.strangers) > 0, silence)
		}
	case !e.ownFault && !e.outnumbered && !is.incomplete:
		// The keepers list this node, and the other half is no majority. So that half reports no success.
	case now-max(completeUntil, e.gapAt) >= isolationMax(silence):
		is.gapSince(e.gapAt) // each receiver gets one, so the last survivor of a fleet keeps working
		e.gapAt = now
	}
}

// collectProofs asks the members to confirm again and again, and returns until when this node has had all markers.
func (is *isolation) collectProofs(now, silence time.Duration) time.Duration {
	e, until := is.episode, now
	for _, p := range is.sorted {
		if p == is.self || p.state.Left() {
			continue
		}
		if p.proof.serial != 0 && p.confirmed >= p.proof.serial {
			p.proof.serial, p.proof.until = 0, p.proof.askedAt
		}
		if p.proof.serial == 0 && !p.state.Down() && now-max(e.began, p.proof.askedAt) >= silence/3 {
			p.proof.serial, p.proof.askedAt = is.gateway.askToConfirm(p), now
		}
		until = min(until, p.proof.until)
	}
	if !e.unconfirmed && len(e.strangers)+len(e.dropped) == 0 {
		e.completeUntil = max(e.completeUntil, until)
	}
	return max(e.began, e.completeUntil)
}

func (p *peer) owesConfirmation() bool { return p.confirmed < p.awaited && !p.state.Left() }

func (is *isolation) end(unconfirmed bool, silence time.Duration) {
	switch e := is.episode; {
	case unconfirmed && (e.ownFault || e.gapAt != 0):
		is.gapSince(always)
	case unconfirmed && e.outnumbered:
		is.gapSince(e.began - 2*silence)
	}
	if is.episode.outnumbered {
		is.lastCut = outage{is.episode.began - 2*silence, is.host.Now()}
	}
	is.episode = nil
	for _, p := range is.sorted {
		p.awaited = 0
	}
}

// awaitsMarkers reports whether this node has failed, and will soon know whether it has missed messages. A node that
// lacks members learns that only when the keepers list them.
func (is *isolation) awaitsMarkers() bool {
	is.noticeAbsence()
	return is.episode != nil && is.episode.ownFault && is.view.Side() == view.Majority && !is.incomplete
}

// knowsOfStrangers reports whether a node that has left this node out may have sent messages.
func (is *isolation) knowsOfStrangers() bool {
	return is.strangersAt != 0 && !is.view.HasKeepers() || is.episode != nil && len(is.episode.strangers) > 0
}

// noteNew is called for a new member.
func (is *isolation) noteNew(p *peer) {
	p.addedAt = is.host.Now()
	if is.episode == nil {
		return
	}
	if epoch, ok := is.episode.strangers[p.hash]; ok {
		delete(is.episode.strangers, p.hash)
		p.awaited, p.reportedEpoch = is.serial+1, epoch
	}
	if epoch, ok := is.episode.dropped[p.Name]; ok {
		delete(is.episode.dropped, p.Name)
		p.awaited, p.reportedEpoch = is.serial+1, 0
		is.episode.unconfirmed = is.episode.unconfirmed || epoch != p.Epoch
	}
}

// noteEpoch is called when a member's epoch changes. Without keepers, a node that was dropped returns with the
// epoch of its saved entry. If the members had reported only the new epoch, the awaited run has not ended.
func (is *isolation) noteEpoch(p *peer) {
	if p.greeted || p.reportedEpoch != hashEpoch(p.Epoch) {
		is.noteGone(p)
	}
}

// noteDown is called when a link has failed. A region that is cut off keeps serving its pinned names,
// and does not learn of further subscriptions to them.
func (is *isolation) noteDown(failed *peer) {
	if slices.ContainsFunc(is.sorted, func(p *peer) bool { return p.Region == failed.Region && is.live.has(p.slot) }) {
		return
	}
	for _, p := range is.sorted {
		if p.Region == failed.Region && p.regionCut.serial <= p.confirmed {
			p.regionCut = regionCut{p.outage.failedAt, is.serial + 1}
		}
	}
}

// regionCut is a time without any link to a member's region. It ends when the member confirms serial.
type regionCut struct {
	since  time.Duration
	serial uint64
}

// noteDropped is called before a member is removed. If it is only slow, it returns with its markers.
func (is *isolation) noteDropped(p *peer) {
	if p.owesConfirmation() {
		is.episode.dropped[p.Name] = p.Epoch
		p.awaited = 0
	}
	is.noteGone(p)
}

// noteGone is called when a member has restarted or is removed.
func (is *isolation) noteGone(p *peer) {
	if p.state.Left() {
		return
	}
	is.goneAt = is.host.Now()
	if p.owesConfirmation() {
		is.episode.unconfirmed = true
	}
	if p.confirmed < p.regionCut.serial {
		is.gapIn(is.routes.partitionsOf(p.Region), p.regionCut.since)
	}
	p.awaited, p.regionCut = 0, regionCut{}
}

// noteSurvivor is called when a member turns out to have been running while its link was down.
func (is *isolation) noteSurvivor() {
	if e := is.episode; e != nil && e.outnumbered {
		e.ownFault = true
	}
}

// noteOutnumbered is called when a member has worked with a majority during an outage. If this node had
// dropped the member, it has taken that majority for dead, and expects no confirmations from it.
func (is *isolation) noteOutnumbered(p *peer, o outage) {
	now, silence := is.host.Now(), is.host.Limits().Silence
	if p.addedAt > o.downAt && now-is.rejoinedAt > silence {
		is.rejoinedAt = now
		since := o.failedAt - silence
		if is.lastCut.downAt > o.failedAt { // a member whose link was idle has noticed the cut late
			since = min(since, is.lastCut.failedAt)
		}
		is.gapSince(since)
	}
}

// gapSince sends a gap to all receivers, or to those of the partitions with a subscription from the given time on.
func (is *isolation) gapSince(since time.Duration) {
	if since == always {
		is.gapIn([]partition.ID{partition.Everyone}, always)
	} else {
		is.gapIn(slices.Collect(is.routes.partitions), since)
	}
}

func (is *isolation) gapIn(ids []partition.ID, since time.Duration) {
	var m, all markers
	for _, id := range ids {
		all.addPartition(id, always, is.host.Now())
		if is.gateway.subscribedSince(id, since) {
			m.addPartition(id, since, is.host.Now())
		}
	}
	is.gateway.loseHeld(&all)
	is.gateway.applyMarkers(m)
}
