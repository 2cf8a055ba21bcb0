package routing

import "slices"

// markEndangered marks the messages without an outcome that this process will hardly get to a gateway.
func (en *entry) markEndangered(m *markers, gateway *peer) {
	now := en.host.Now()
	for i := range en.held {
		m.addName(en.held[i].To, now)
	}
	for q := range en.requests.all() {
		if q.flight != nil && (q.to.state.Unresponsive() || gateway.state.Unresponsive()) {
			for i := range q.flight.messages {
				m.addName(q.flight.messages[i].To, now)
			}
		}
	}
}

func (n *Node) exportLosses() (records [][]byte) {
	for _, p := range n.sorted {
		m := n.losses.pending(p)
		n.entry.markEndangered(&m, p)
		records = append(records, n.losses.exportMarkers(p, m))
	}
	return append(records, n.losses.exportStatus(n.isolation.active()))
}

func (ls *losses) exportMarkers(p *peer, m markers) []byte {
	now := ls.host.Now()
	w := writer{kindMarkers}
	w.text(p.Name)
	w.time(p.outage.failedAt, now)
	w.time(p.outage.downAt, now)
	m.write(&w, now)
	return w
}

func (ls *losses) exportStatus(isolated bool) []byte {
	w := writer{kindStatus}
	w.time(ls.routedAt, ls.host.Now())
	w.bool(ls.wasAlone || ls.hadPeers && len(ls.sorted) == 1)
	w.bool(isolated)
	return w
}

func (all repeats) export() (records [][]byte) {
	for origin, r := range all {
		w := writer{kindDeliver}
		w.uint(origin)
		w.uint(r.floor)
		for id, m := range r.newest {
			w.partition(id)
			w.uint(m.number)
		}
		records = append(records, w)
	}
	return records
}

func (gw *gateway) export() [][]byte {
	records := gw.repeats.export()
	for _, s := range gw.local {
		for group, v := range s.rooms {
			mode := uint64(rosterSilent)
			if v.crowded {
				mode = rosterCrowded
			}
			records = append(records, rosterRecord(group, mode, v.all))
		}
	}
	return records
}

func (ou *onlineUsers) export() (records [][]byte) {
	for user, t := range ou.turns {
		w := writer{kindTurn}
		w.text(user)
		w.bool(t.online)
		records = append(records, w)
	}
	return records
}

// Export returns records with the state that a successor process cannot rebuild: markers, the numbers of
// received messages, the gateway's copies of the rooms, and undecided changes of online users.
func (n *Node) Export() [][]byte {
	return slices.Concat(n.exportLosses(), n.gateway.export(), n.online.export())
}

// Import reads a record of Export. Call it before SetMembers.
func (n *Node) Import(record []byte) error {
	if len(record) == 0 {
		return ErrRecord
	}
	r := newReader(record[1:])
	switch record[0] {
	case kindMarkers:
		n.losses.importMarkers(r)
	case kindStatus:
		isolated := n.losses.importStatus(r)
		if isolated {
			n.isolation.inherit()
		}
	case kindDeliver:
		n.gateway.importRepeats(r)
	case kindTurn:
		n.online.setInDoubt(r.Text(), r.Bool())
	case kindRoster:
		n.gateway.importRoom(r)
	}
	if r.Failed() {
		return ErrRecord
	}
	return nil
}

func (ls *losses) importMarkers(r *reader) {
	now := ls.host.Now()
	name := r.Text()
	state := peerLosses{outage: outage{r.time(now), r.time(now)}, markers: readMarkers(r, now)}
	if name == ls.self.Name {
		ls.gateway.importUnheard(state.markers)
	} else {
		ls.inherited[name] = state
	}
}

func (ls *losses) importStatus(r *reader) (isolated bool) {
	ls.routedAt = r.time(ls.host.Now())
	ls.wasAlone = r.Bool()
	return r.Bool()
}

func (gw *gateway) importUnheard(m markers) { gw.unheard = m }

func (gw *gateway) importRepeats(r *reader) {
	seen := gw.repeats.of(r.Uint(), r.Uint(), gw.host.Now())
	for r.More() {
		id := r.partition()
		seen.newest[id] = receivedMessage{number: r.Uint()}
	}
}

func (gw *gateway) importRoom(r *reader) {
	group, mode := r.Text(), r.Uint()
	if mode == rosterCrowded {
		gw.room(group).crowded = true
	}
	for range r.Count() {
		gw.known(group, r.Text(), r.Text())
	}
}
