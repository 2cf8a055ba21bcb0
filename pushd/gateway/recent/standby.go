package recent

// The logs of a node end with its process, so a second node, the standby, opens each of them without a receiver. It
// finds the positions and the messages by an ordinary search, and then gets the name's messages like any other node.
// So no login or delivery waits for it. Package routing picks the standby, and carries the offers.

// Holder identifies a node whose logs this node holds. Beyond 64 nodes, some share a holder, and a log can then end
// before its last node has released it.
type Holder uint8

func (h Holder) bit() uint64 { return 1 << (h % 64) }

// offer tells the standby the position of an active log, which it may not have.
func (l locked) offer() {
	if peers := l.set.peers.Load(); peers != nil && l.state == active && l.agreed && !l.is(isUnseen) && l.set.inFleet.Load() {
		(*peers).Offer(l.name(), l.position())
	}
}

// noteState tells the fleet that a log has begun or ended, or has become active or inactive.
func (l locked) noteState() {
	l.noteChange()
	if peers := l.set.peers.Load(); peers != nil {
		(*peers).Changed(l.name())
	}
}

// deactivate ends the active time of a log.
func (l locked) deactivate() {
	if l.state != active {
		return
	}
	if peers := l.set.peers.Load(); peers != nil {
		(*peers).Withdraw(l.name())
	}
	l.setState(l.inactiveState())
}

func (l locked) inactiveState() state {
	if l.heldFor != 0 {
		return held
	}
	return idle
}

func (l locked) setHeldFor(holders uint64) {
	if holders&l.heldFor != l.heldFor && l.state != active {
		l.leftAt = l.set.Clock()
		l.mark(isSpoiled, false)
	}
	l.heldFor = holders
	if l.state != active {
		l.setState(l.inactiveState())
	}
}

// Hold copies the log that another node has at a position, and keeps it until Release or Abandon.
func (s *Set) Hold(name Name, at Position, by Holder) { s.copyLog(name, at, by.bit()) }

// Inherit copies the log of a node that is about to stop. The log is idle from then on.
func (s *Set) Inherit(name Name, at Position) { s.copyLog(name, at, 0) }

func (s *Set) copyLog(name Name, at Position, holders uint64) {
	shelf := s.shelfOf(name)
	shelf.mu.Lock()
	log := shelf.findOrCreate(name.Text)
	if !log.Exists() {
		shelf.mu.Unlock()
		return
	}
	l := log.lock()
	l.setHeldFor(l.heldFor | holders)
	_, found := l.find(at)
	var q *search
	switch {
	case !found && (l.state != active || !l.agreed): // the node's own clients rely on the positions of an active log
		q = log.enqueue(l, request{want: &at, older: true})
	case l.is(isPartial):
		q = log.enqueue(l, request{older: true})
	}
	l.unlock()
	shelf.mu.Unlock()
	s.background.add(q)
}

// Release undoes Hold.
func (log Log) Release(by Holder) {
	if log.Exists() {
		l := log.lock()
		defer l.unlock()
		if !l.gone {
			l.setHeldFor(l.heldFor &^ by.bit())
		}
	}
}

// Abandon is Release for a node that has failed, or has chosen another standby. which selects the names, and must not
// use the set.
func (s *Set) Abandon(by Holder, which func(Name) bool) {
	s.Each(func(log Log) {
		l := log.lock()
		defer l.unlock()
		if l.heldFor&by.bit() != 0 && which(l.name()) {
			l.setHeldFor(l.heldFor &^ by.bit())
			l.mark(isAwaited, l.state != active)
		}
	})
}

// Held returns the number of logs that are not active, and their size in bytes.
func (s *Set) Held() (logs, bytes int64) {
	for _, shelf := range s.shelves() {
		logs += shelf.Len() - shelf.Active()
		bytes += shelf.heldBytes.Load()
	}
	return logs, bytes + logs*idleBytes
}
