package link

import "time"

// Receive handles a frame from the peer, and keeps it. It does not wait for Config.Take.
func (l *Link) Receive(b []byte) error {
	if len(b) > 0 && b[0] == kindEnvelope {
		return l.c.Mesh.receive(l, b)
	}
	return l.receiveForReader(b, nil)
}

func (l *Link) receiveForReader(b []byte, via *Link) error {
	queued, err := l.receive(b, via)
	if queued {
		notify(l.arrived)
	}
	return err
}

// receive handles a frame that came through via, or directly if via is nil. It reports whether Config.Take is due.
func (l *Link) receive(b []byte, via *Link) (queued bool, err error) {
	h, records, err := parse(b)
	if err != nil {
		return false, err
	}
	l.mu.Lock()
	defer l.unlockAndNotify()
	now := l.now()
	quietSince := now.Add(-2 * l.c.Silence()) // a replaced process has ended its stream since
	if l.state == up || !l.live.heardAt.Before(quietSince) {
		quietSince = time.Time{}
	}
	if l.closed || l.remote.outdated(&h, quietSince) {
		return false, nil
	}
	l.noteSender(&h, now)
	l.notePath(&h, via, now)
	age := l.clock.at(now) - h.echo
	switch {
	case via == nil && l.detour.via != nil && h.flags&flagProbe != 0:
		// A probe of the direct path does not show that the detour works.
	case h.to == l.incarnation && age <= h.ttl:
		l.live.heardAt, l.live.probing, l.live.peerWait = now, false, time.Duration(age)*time.Millisecond
		queued = l.accept(&h, records, now)
	case h.flags&flagClose == 0:
		l.in.reject(&h, now)
	}
	return queued, nil
}

func (l *Link) noteSender(h *head, now time.Time) {
	changed := l.remote.observe(h, now)
	if !changed {
		return
	}
	l.in.restart(l.state == connecting)
	switch l.state {
	case connecting:
		l.out.restart()
	case up:
		l.fail(now)
	}
}

// accept handles a frame that is meant for this process, and has not expired.
func (l *Link) accept(h *head, records []byte, now time.Time) (queued bool) {
	wake := l.out.acknowledge(h, now)
	closing := h.flags&flagClose != 0
	switch {
	case closing && l.state == up && h.flags&flagSuccessor != 0:
		l.awaitSuccessor(now)
		wake = true
	case closing && l.state == up:
		l.fail(now)
	case !closing && l.state != up:
		l.state, l.events.up = up, true
		l.in.ackNow(now)
	case h.flags&flagProbe != 0:
		l.in.ackNow(now)
	}
	if wake {
		l.wakeWriter()
	}
	return h.seq != 0 && !closing && l.closeFlags == 0 && !l.refused && l.in.accept(h, records, now)
}

// runReader runs until Close.
func (l *Link) runReader() {
	for {
		select {
		case <-l.arrived:
			l.takeArrived()
		case <-l.done:
			return
		}
	}
}

func (l *Link) takeArrived() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.taking {
		l.takeQueued()
	}
}

// takeQueued also takes the frames that arrive meanwhile. It releases the lock while Config.Take runs.
func (l *Link) takeQueued() {
	l.taking = true
	for !l.closed && !l.refused {
		f, ok := l.in.pop()
		if !ok {
			break
		}
		l.mu.Unlock()
		taken := l.c.Take(f.generation, f.records)
		l.mu.Lock()
		l.refused = !taken
		if taken {
			l.in.finish(f, l.now())
		}
	}
	l.taking = false
}
