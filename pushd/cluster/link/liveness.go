package link

import "time"

// waits reports whether the link expects to hear from the other side.
func (l *Link) waits() bool { return !l.quiet || !l.up || l.probing || l.bytes > 0 }

// await is called before the link has something new to wait for.
func (l *Link) await(now time.Time) {
	if !l.waits() {
		l.awaited = now
	}
	l.arm()
}

func (l *Link) arm() {
	if !l.watching && l.watch != nil {
		l.watching = true
		l.watch.Reset(beat)
	}
}

// silentSince is when the current wait for a sign of the other side began.
func (l *Link) silentSince() time.Time {
	if l.awaited.After(l.heard) {
		return l.awaited
	}
	return l.heard
}

// Probe checks that the other side responds. If it does not, Lost follows.
func (l *Link) Probe() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); !l.waits() && now.Sub(l.heard) >= beat {
		l.await(now)
		l.probing = true
		l.pay(now)
	}
}

// Waiting returns how long the link has been waiting for a sign of the other side.
func (l *Link) Waiting() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.waits() {
		return 0
	}
	return time.Since(l.silentSince())
}

// echo returns a time on the other side's clock that is no later than the start of the current
// wait. After an idle time it is estimated, with a margin for clocks that run at different rates.
// An estimate that is off only costs a round trip: the other side refuses the frame and sends its time.
func (l *Link) echo(now time.Time) uint32 {
	if l.waits() {
		now = l.awaited
	}
	idle := now.Sub(l.stampAt)
	if !l.quiet || idle <= 0 {
		return l.stamp
	}
	return l.stamp + uint32((idle-idle/2000)/time.Millisecond)
}

// look notices silence, even while Send blocks.
func (l *Link) look() {
	l.mu.Lock()
	if l.watching = false; l.closed || !l.waits() {
		l.mu.Unlock()
		return
	}
	l.arm()
	if (l.up || l.heir) && (l.over || time.Since(l.silentSince()) > l.c.Silence()) {
		l.giveUp()
	}
	l.unlock()
}

// unlock releases the lock, and calls Lost and Up if they are due.
func (l *Link) unlock() {
	defer l.mu.Unlock()
	if l.calling {
		return
	}
	l.calling = true
	for l.lost || l.rose {
		lost, age, legacy := l.lost, time.Since(l.lostAt), !l.quiet
		l.lost, l.rose = false, lost && l.rose
		l.mu.Unlock()
		if lost {
			l.c.Lost(age)
		} else {
			l.c.Up(legacy)
		}
		l.mu.Lock()
		l.losing = l.lost
	}
	l.calling = false
}

// giveUp ends the outgoing stream; the next one starts when the other side is heard again. Call
// unlock afterwards.
func (l *Link) giveUp() {
	now := time.Now()
	if !l.lost {
		l.lostAt = l.firstInDoubt(now)
	}
	l.await(now)
	l.lost, l.losing, l.over, l.rose = true, true, false, false
	l.stats.Lost += uint64(l.stats.Records)
	l.count(now, 0, l.stats.Records, 0)
	l.up, l.heir, l.stream = false, false, l.stream+1
	l.open, l.frames, l.sent, l.flying, l.bytes, l.seq, l.retries = frame{}, nil, 0, 0, 0, 0, 0
	rouse(l.wake)
}

// firstInDoubt is when the oldest unacknowledged record was Put, or else when the silence began.
func (l *Link) firstInDoubt(now time.Time) time.Time {
	switch {
	case len(l.frames) > 0:
		return l.frames[0].at
	case l.open.b != nil:
		return l.open.at
	case l.waits():
		return l.silentSince()
	}
	return now
}
