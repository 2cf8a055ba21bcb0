package routing

// Stats describes a node's part in routing.
type Stats struct {
	Owned    int    // partitions that this node routes to itself
	Standby  int    // of these, partitions whose home node is down or has given them away
	Moving   int    // partitions for which this node holds messages back until their move ends
	Flooded  int    // owned partitions whose messages also go to reachable gateways without a receiver
	Names    int    // users and groups that this node owns
	Messages uint64 // that this node has routed as the owner
	Losses   uint64 // reports that receivers on this node may lack a message
	Buffered int    // bytes in the resend buffer
	Resent   uint64 // messages that this node has sent again as their entry node
	Markers  int    // names and partitions whose gap waits for an unreachable gateway

	NoStandby bool // no other node can hold this node's logs
	Copying   bool // this node has logs to offer
}

// Stats returns the current values.
func (n *Node) Stats() (s Stats) {
	n.entry.report(&s)
	n.owner.report(&s)
	n.routes.report(&s)
	n.losses.report(&s)
	n.gateway.report(&s)
	s.NoStandby, s.Copying = n.standbys.lacking(), !n.standbys.steady()
	return s
}

func (en *entry) report(s *Stats) { s.Buffered, s.Resent = en.buffered, en.resent }

func (ow *owner) report(s *Stats) {
	if ow.floodedAt != ow.revision { // counting takes a millisecond, during which no message is routed
		ow.flooded, ow.floodedAt = ow.countFlooded(), ow.revision
	}
	s.Messages, s.Names, s.Flooded = ow.routed, ow.names, ow.flooded
}

func (ow *owner) countFlooded() (n int) {
	for id, p := range ow.parts.all {
		if ow.routes.ownerOf(id) == ow.self && !p.settled(ow.live) {
			n++
		}
	}
	return n
}

func (rt *routes) report(s *Stats) {
	s.Owned, s.Standby = rt.self.owned, rt.standby
	for _, m := range rt.moves {
		s.Moving += len(m.partitions)
	}
}

func (ls *losses) report(s *Stats) {
	for _, p := range ls.sorted {
		s.Markers += p.markers.count()
	}
}

func (gw *gateway) report(s *Stats) {
	s.Losses = gw.reported
}
