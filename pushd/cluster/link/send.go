package link

import (
	"errors"
	"time"
)

// runWriter runs until Close.
func (l *Link) runWriter() {
	defer l.timer.Stop()
	for {
		fired := false
		select {
		case <-l.wake:
		case <-l.timer.C:
			fired = true
		case <-l.done:
			l.sendClose()
			return
		}
		l.mu.Lock()
		if fired {
			l.timerAt = l.now().Add(2 * never)
			l.relieve()
		}
		l.sendDue(false)
		l.mu.Unlock()
	}
}

// wakeWriter wakes the goroutine that sends the link's own frames.
func (l *Link) wakeWriter() {
	if l.detour.via != nil {
		notify(l.detour.wake)
	} else {
		notify(l.wake)
	}
}

// sendDue sends the frames that are due, sets the timer for the next one, and returns the time until then. It releases
// the lock while it sends. A goroutine that is sending already also sends the frames of later callers.
func (l *Link) sendDue(hurried bool) time.Duration {
	if l.sending || l.closed {
		return never
	}
	l.sending = true
	l.running.Add(1)
	defer l.running.Done()
	defer func() { l.sending = false }()
	for !l.closed {
		if hurried && !l.flushes() {
			l.wakeWriter()
			break
		}
		now := l.now()
		b, wait := l.nextDirect(now)
		if l.out.lend(b); b == nil {
			l.setTimer(now.Add(wait), wait)
			return wait
		}
		l.mu.Unlock()
		if err := l.c.Send(b); errors.Is(err, ErrNoTransport) { // a lost frame is sent again
			l.awaitTransport()
		}
		l.mu.Lock()
	}
	return never
}

// setTimer never postpones the timer, because changing it for each frame costs more than a needless wake-up.
func (l *Link) setTimer(at time.Time, wait time.Duration) {
	if l.timer != nil && at.Before(l.timerAt) {
		l.timerAt = at
		l.timer.Reset(wait)
	}
}

func (l *Link) sendClose() {
	l.mu.Lock()
	h, via := l.head(l.now(), l.closeFlags), l.detour.via
	l.mu.Unlock()
	if via != nil {
		via.carry(legToThird, l.c.Peer, h.frame(nil))
	}
	_ = l.c.Send(h.frame(nil)) // without it, the peer notices the silence
}

// next returns the frame to send now, or the time until one may be due.
func (l *Link) next(now time.Time) (b []byte, wait time.Duration) {
	var f *frame
	silence, ackIn := l.c.Silence(), l.in.ackIn(now)
	wait = ackIn
	if l.state == up {
		f, wait = l.out.next(now, l.live.stretch(l.out.resendAfter(), silence), ackIn)
		wait = min(wait, ackIn)
	}
	if l.waits() {
		wait = min(wait, l.live.stretch(beat, silence)-now.Sub(l.live.sentAt))
	}
	if wait > 0 {
		return nil, wait
	}
	h := l.head(now, 0)
	l.in.ackWith(&h)
	l.live.sentAt = now
	if f == nil {
		if l.waits() {
			h.flags |= l.live.probeFlag(now)
		}
		return h.frame(nil), 0
	}
	h.seq = f.seq
	if l.detour.via != nil { // a blocked Send may still be using the head
		return h.frame(f.b[headSize:]), 0
	}
	h.put(f.b)
	return f.b, 0
}

func (l *Link) head(now time.Time, flags uint8) head {
	h := head{flags: flags, from: l.incarnation, stamp: l.clock.at(now),
		ttl: uint32(l.c.Silence() / time.Millisecond * 2 / 3)}
	if now.Sub(l.detour.directAt) < directFor {
		h.flags |= flagDirect
	}
	waitBegan := now
	if l.waits() {
		waitBegan = l.live.waitBegan
	}
	l.remote.describe(&h, waitBegan)
	l.out.describe(&h)
	l.in.describe(&h)
	return h
}
