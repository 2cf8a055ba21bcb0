package link

import (
	"errors"
	"time"
)

// runWriter runs until Close.
func (l *Link) runWriter() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		timer.Reset(l.flushDirect())
		select {
		case <-l.wake:
		case <-timer.C:
		case <-l.done:
			l.sendClose()
			return
		}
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

// flushDirect sends the frames that are due, and returns the time until the next one.
func (l *Link) flushDirect() time.Duration {
	for {
		l.mu.Lock()
		b, wait := l.nextDirect(l.now())
		l.out.lend(b)
		l.mu.Unlock()
		if b == nil {
			return wait
		}
		err := l.c.Send(b) // a lost frame is sent again
		if errors.Is(err, ErrNoTransport) {
			l.awaitTransport()
		}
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
