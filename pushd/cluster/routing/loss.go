package routing

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// A message that cannot reach a gateway is replaced by a marker. The marker is kept and sent again
// until the gateway has confirmed it, and becomes a gap there (gaps.go).

// losses creates and sends the markers for gateways. The markers themselves belong to their gateway's peer.
type losses struct {
	*peers
	gateway *gateway

	relied    table[recentNames] // messages that went only to the subscribed gateways
	routedAt  time.Duration      // the last message that this node has sent out or lost
	hadPeers  bool
	wasAlone  bool                  // since it last had members
	inherited map[string]peerLosses // by name, for members that get a new link
	dropped   droppedMembers
	alone     markers // the messages that reached only this node, while it expected members but had none yet
}

// outage is a failure of a link. The zero value is none.
type outage struct {
	failedAt time.Duration // since when records may be lost
	downAt   time.Duration // when the link was given up
}

func (o *outage) extend(other outage) {
	o.failedAt, o.downAt = earliest(o.failedAt, other.failedAt), earliest(o.downAt, other.downAt)
}

// peerLosses is what one gateway may have missed.
type peerLosses struct {
	markers     markers // not sent yet
	sentMarkers []sentMarkers
	outage      outage // of the link, until this node has sent its next hello
	outdated    outage // the same, until the gateway has sent its next hello

	outdatedAt time.Duration // of the last hello that ended an outage
	late       markers       // these count only if the link turns out to have failed; see markLate
}

// sentMarkers is markers that count as delivered once the gateway has confirmed serial.
type sentMarkers struct {
	markers
	serial uint64
}

// unconfirmed returns a copy of all markers for a gateway.
func (p *peerLosses) unconfirmed() (all markers) {
	all.merge(p.markers)
	for _, sent := range p.sentMarkers {
		all.merge(sent.markers)
	}
	return all
}

// requeueMarkers is called when the markers that were sent may not have been read.
func (p *peerLosses) requeueMarkers() { p.markers, p.sentMarkers = p.unconfirmed(), nil }

func (p *peerLosses) confirmMarkers(serial uint64) {
	p.sentMarkers = slices.DeleteFunc(p.sentMarkers, func(sent sentMarkers) bool { return sent.serial <= serial })
}

func (p *peerLosses) noteOutage(o outage) {
	p.outage.extend(o)
	p.outdated.extend(o)
	p.requeueMarkers()
}

// noteRouted is called for each message that this node sends out as the owner. relied says that it
// goes only to the subscribed gateways.
func (ls *losses) noteRouted(to partition.Name, relied bool, now time.Duration) {
	ls.dropped.note(to, now)
	if ls.expecting {
		ls.alone.addName(to, now)
	} else {
		ls.routedAt = now
	}
	if !relied || to == 0 {
		return
	}
	ls.relied.add(to.Partition()).add(to, now)
}

// reliedAt returns when a message of a partition last went only to the subscribed gateways, or 0.
func (ls *losses) reliedAt(id partition.ID) time.Duration {
	if recent := ls.relied.find(id); recent != nil {
		return recent[0].at
	}
	return 0
}

// markLost replaces messages for a gateway with markers. A nil gateway is not a member, and is
// covered by admit when it becomes one.
func (ls *losses) markLost(gateway *peer, messages []Message) {
	ls.routedAt = ls.host.Now()
	for i := range messages {
		ls.dropped.note(messages[i].To, ls.routedAt)
	}
	if gateway == nil {
		return
	}
	for i := range messages {
		gateway.markers.addName(messages[i].To, ls.routedAt)
	}
	ls.sendMarkers(gateway)
}

// markOmitted replaces a flight's messages with markers for the gateways that their owner may not know.
func (ls *losses) markOmitted(f *flight, omitted []*peer) {
	for _, gateway := range omitted {
		ls.markLost(gateway, f.messages)
		for i := range f.messages {
			f.messages[i].result |= message.Unreachable
		}
	}
}

// pending returns all markers that a gateway needs if it never sends another record.
func (ls *losses) pending(gateway *peer) markers {
	m := gateway.unconfirmed()
	m.merge(ls.outdatedMarkers(gateway))
	return m
}

func (ls *losses) keepForNextLink(p *peer) {
	ls.inherited[p.Name] = peerLosses{markers: ls.pending(p), outage: p.outage}
}

// noteDropped is called before a member is removed.
func (ls *losses) noteDropped(p *peer) {
	if !p.state.Left() {
		ls.dropped.add(p, ls.pending(p), ls.host.Now())
	}
}

// noteAlone is called while this node neither has nor expects members. It then delivers without this package.
func (ls *losses) noteAlone() {
	ls.dropped = droppedMembers{}
	if ls.hadPeers || len(ls.inherited) > 0 {
		ls.wasAlone = true
		clear(ls.inherited)
	}
}

// admit marks all receivers of a new member, unless it is known which earlier messages did not go there. A member
// that has only just started ignores that marker.
func (ls *losses) admit(p *peer) {
	if ls.wasAlone {
		ls.routedAt = ls.host.Now()
	}
	inherited, known := ls.inherited[p.Name]
	delete(ls.inherited, p.Name)
	former, returns := ls.dropped.take(p.Name, ls.host.Now())
	switch {
	case known:
	case returns:
		inherited, known = former.losses, true
		p.follows = former.follows // its hello can report an earlier start of the outage; see outdatedMarkers
	default:
		ls.dropped.noteJoin()
	}
	p.peerLosses = inherited
	missedAt := max(ls.routedAt, ls.view.TakeEarlierDrop(p.Name))
	if !known && missedAt != 0 {
		p.markers.addName(0, missedAt)
	}
	p.markers.merge(ls.alone)
	ls.sendMarkers(p)
}

// endAdmissions drops the markers for nodes that are not members. admit covers them.
func (ls *losses) endAdmissions() {
	for _, unused := range ls.inherited {
		ls.routedAt = max(ls.routedAt, unused.markers.newest)
	}
	clear(ls.inherited)
	ls.hadPeers, ls.wasAlone, ls.alone = true, false, markers{}
}

// markOutdated is called when a gateway reports an outage of its link.
func (ls *losses) markOutdated(gateway *peer, o outage) {
	gateway.outdated.extend(o)
	gateway.markers.merge(ls.outdatedMarkers(gateway))
	if gateway.outdated.downAt != 0 {
		gateway.outdatedAt = ls.host.Now()
		gateway.late = markers{}
	}
}

// markLate covers messages that went only to other gateways, and were confirmed late. If this gateway has lost its link
// meanwhile, one of their clients may have resumed here without them, through the next owner.
func (ls *losses) markLate(gateway *peer, messages []Message, sentAt time.Duration) {
	if gateway.outdated.downAt != 0 || gateway.outdatedAt >= sentAt {
		ls.markLost(gateway, messages)
		return
	}
	now := ls.host.Now()
	if now-gateway.late.newest > 2*ls.host.Limits().Silence { // an outage from that time would be known by now
		gateway.late = markers{}
	}
	for i := range messages {
		gateway.late.addName(messages[i].To, now)
	}
}

// outdatedMarkers covers the messages for which this owner has relied on a gateway's subscriptions
// although their link was down. Only subscriptions from around the failure on can be unknown here.
func (ls *losses) outdatedMarkers(gateway *peer) (m markers) {
	o := gateway.outdated
	if gateway.state.Left() && ls.routedAt != 0 { // it may have started again long ago
		m.addName(0, ls.routedAt)
	}
	if o.downAt == 0 || !gateway.follows {
		return m
	}
	// The records that carry these times may be delayed, and the gateway may have given up the link first.
	now, silence := ls.host.Now(), ls.host.Limits().Silence
	from := o.downAt - silence
	if now-ls.view.SteadyFor(now) > from { // this owner has doubted itself early in the outage; see also markLate
		from += silence / 2
	}
	for _, recent := range ls.relied.all {
		recent.mark(&m, max(1, from), o.failedAt-silence)
	}
	if gateway.late.newest >= from {
		m.merge(gateway.late)
	}
	return m
}

func (ls *losses) sendMarkers(to *peer) {
	if to.state.Down() || to.markers.count() == 0 {
		return
	}
	m := to.markers
	to.markers = markers{}
	w := writer{kindMarkers}
	m.write(&w, ls.host.Now())
	ls.send(to, w, true)
	to.sentMarkers = append(to.sentMarkers, sentMarkers{m, ls.gateway.askToConfirm(to)})
}

// earliest returns the earlier of two times, of which 0 stands for never.
func earliest(a, b time.Duration) time.Duration {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}
