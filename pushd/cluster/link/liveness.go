package link

import "time"

// state is the state of a link's outgoing stream.
type state uint8

const (
	connecting state = iota // records wait for the first response, or for the peer's successor process
	up
	down // records are refused
)

// liveness times the link's wait for a response.
type liveness struct {
	heardAt   time.Time
	waitBegan time.Time
	peerWait  time.Duration // how long the peer had been waiting at heardAt
	probing   bool          // a response is wanted although no record is queued
	probedAt  time.Time
	sentAt    time.Time // the last frame of any kind
	graceEnd  time.Time // a connecting link does not time out before it, because a process is starting

	timer   *time.Timer // runs checkTimeout; nil in a Stepped link
	checkAt time.Time   // zero while the timer is not set
}

func (v *liveness) checkIn(d time.Duration, now time.Time) {
	v.checkAt = now.Add(d)
	if v.timer != nil {
		v.timer.Reset(d)
	}
}

func (v *liveness) silentSince() time.Time {
	if v.waitBegan.After(v.heardAt) {
		return v.waitBegan
	}
	return v.heardAt
}

// usualSilence is the value of Config.Silence for which the intervals of this package are made.
const usualSilence = 3 * time.Second

// stretch lengthens an interval while the peer is late, as far as a raised limit of silence allows.
// Repeats from all nodes would otherwise keep an overloaded fleet from catching up.
func (v *liveness) stretch(interval, silence time.Duration) time.Duration {
	if most := float64(silence) / float64(usualSilence); most > 1 {
		return min(max(interval, 2*v.sentAt.Sub(v.silentSince())), time.Duration(float64(interval)*most))
	}
	return interval
}

// probeFlag requests a response, at most twice per beat.
func (v *liveness) probeFlag(now time.Time) uint8 {
	if now.Sub(v.heardAt) < beat/2 || now.Sub(v.probedAt) < beat/2 {
		return 0
	}
	v.probedAt = now
	return flagProbe
}

// waits reports whether the link expects a response.
func (l *Link) waits() bool { return l.state != up || l.live.probing || l.out.size() > 0 }

func (l *Link) waited(now time.Time) time.Duration {
	if !l.waits() {
		return 0
	}
	return now.Sub(l.live.silentSince())
}

// beginWait is called before the link has something new to wait for.
func (l *Link) beginWait(now time.Time) {
	if !l.waits() {
		l.live.waitBegan = now
	}
	if l.live.checkAt.IsZero() {
		l.live.checkIn(beat, now)
	}
}

// Probe checks that the peer responds. If it does not, Lost follows.
func (l *Link) Probe() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := l.now(); !l.waits() && now.Sub(l.live.heardAt) >= beat {
		l.beginWait(now)
		l.live.probing = true
		l.in.ackNow(now)
	}
}

// Waiting returns how long the link has been waiting for a response. If frames only arrive, it is the
// time that the peer has been waiting, so both sides notice the failure together.
func (l *Link) Waiting() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	if l.live.peerWait >= l.detourAfter() && now.Sub(l.live.heardAt) < 2*beat {
		return max(l.waited(now), l.live.peerWait)
	}
	return l.waited(now)
}

// startSilences is the time, in units of Config.Silence, that a new process has to open its transport. A process
// that is short of CPU needs several seconds, and its node has not failed.
const startSilences = 10

// awaitSuccessor keeps the queued and later records for the peer's next process.
func (l *Link) awaitSuccessor(now time.Time) {
	l.beginWait(now)
	l.state = connecting
	l.live.graceEnd = now.Add(startSilences * l.c.Silence())
}

// awaitTransport postpones the timeout of a new link, because the peer cannot respond before a frame has left.
func (l *Link) awaitTransport() {
	l.mu.Lock()
	defer l.mu.Unlock()
	now, silence := l.now(), l.c.Silence()
	if l.remote.incarnation == 0 && now.Sub(l.clock.began) < startSilences*silence {
		l.live.graceEnd = now.Add(silence)
	}
}

// checkTimeout runs on a timer, so it notices silence even while Send blocks.
func (l *Link) checkTimeout() {
	l.mu.Lock()
	now := l.now()
	l.live.checkAt = time.Time{}
	l.relieve()
	if l.closed || !l.waits() {
		l.mu.Unlock()
		return
	}
	l.live.checkIn(beat, now)
	starting := l.state == connecting && now.Before(l.live.graceEnd)
	if l.state != down && (l.overflow || !starting && l.waited(now) > l.c.Silence()) {
		l.fail(now)
	}
	l.unlockAndNotify()
	l.tryNextPath()
}

// fail ends the outgoing stream. The next stream starts when the peer responds again.
func (l *Link) fail(now time.Time) {
	if !l.events.lost {
		l.events.lostAt = l.out.oldest(now.Add(-l.waited(now)))
	}
	l.beginWait(now)
	l.events.lost, l.events.unreported, l.events.up = true, true, false
	l.state, l.overflow = down, false
	l.out.discard(now)
	l.wakeWriter()
}

// events is the calls of Config.Lost and Config.Up that are due.
type events struct {
	lost, up   bool
	lostAt     time.Time // of the first record that may be lost
	unreported bool      // Lost has not returned yet
	notifying  bool      // a goroutine is making the calls
}

func (l *Link) unlockAndNotify() {
	defer l.mu.Unlock()
	e := &l.events
	if e.notifying {
		return
	}
	e.notifying = true
	for e.lost || e.up {
		lost, age := e.lost, l.now().Sub(e.lostAt)
		e.lost, e.up = false, lost && e.up
		l.mu.Unlock()
		if lost {
			l.c.Lost(age)
		} else {
			l.c.Up()
		}
		l.mu.Lock()
		e.unreported = e.lost
	}
	e.notifying = false
}
