package link

import "time"

// write sends what there is to send, until Close.
func (l *Link) write() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		l.mu.Lock()
		b, wait := l.next(time.Now())
		if b != nil {
			l.writing = &b[0]
		}
		l.mu.Unlock()
		if b != nil {
			_ = l.c.Send(b) // what is lost is sent again
			l.mu.Lock()
			l.writing = nil
			l.mu.Unlock()
			continue
		}
		timer.Reset(wait)
		select {
		case <-l.wake:
		case <-timer.C:
		case <-l.end:
			l.mu.Lock()
			b := l.bare(time.Now(), l.bye)
			l.mu.Unlock()
			_ = l.c.Send(b)
			return
		}
	}
}

// next is the frame to send now, or how long there is none.
func (l *Link) next(now time.Time) (b []byte, wait time.Duration) {
	if wait = time.Hour; l.waits() {
		wait = l.stretch(beat) - now.Sub(l.spoke)
	}
	if l.up {
		if l.sent > 0 {
			quiet := l.stretch(againAfter<<min(l.retries, backoffs)) - now.Sub(l.moved)
			if quiet <= 0 && l.room >= inMax { // it has nothing, so what is under way was lost
				l.retries++
				l.rewind(now)
			} else if quiet > 0 {
				wait = min(wait, quiet)
			}
		}
		gather := time.Duration(0)
		if l.sent == len(l.frames) && l.open.b != nil && l.fits(len(l.open.b)) {
			if gather = l.gather(now); gather <= 0 {
				l.shut()
			}
		}
		if l.sent < len(l.frames) && l.fits(len(l.frames[l.sent].b)) {
			return l.advance(now), 0
		}
		if gather > 0 {
			wait = min(wait, gather)
		}
	}
	if !l.owed.IsZero() {
		wait = min(wait, l.owed.Sub(now))
	}
	if wait <= 0 {
		return l.bare(now, l.probeFlag(now)), 0
	}
	return nil, wait
}

// usualSilence is the limit of silence for which the intervals of this package are made.
const usualSilence = 3 * time.Second

// stretch lengthens an interval while the other side is late, as far as a raised limit of silence allows.
// Repeats from all nodes would otherwise keep an overloaded fleet from catching up.
func (l *Link) stretch(interval time.Duration) time.Duration {
	if most := float64(l.c.Silence()) / float64(usualSilence); most > 1 {
		return min(max(interval, 2*l.spoke.Sub(l.silentSince())), time.Duration(float64(interval)*most))
	}
	return interval
}

// probeFlag asks for a response if the link waits for one, at most once per beat.
func (l *Link) probeFlag(now time.Time) uint8 {
	if !l.waits() || l.up && !l.quiet || now.Sub(l.heard) < beat/2 || now.Sub(l.probedAt) < beat/2 {
		return 0
	}
	l.probedAt = now
	return flagProbe
}

// fits tells whether n more bytes may be under way; one frame always may.
func (l *Link) fits(n int) bool { return l.flying == 0 || l.flying+int64(n) <= inMax }

// gather is how long records are to wait for others: urgent ones not at all unless many frames go
// and one is under way.
func (l *Link) gather(now time.Time) time.Duration {
	if !l.open.urgent {
		if due := l.open.at.Add(ackWithin); l.owed.IsZero() || due.Before(l.owed) {
			return due.Sub(now)
		}
		return l.owed.Sub(now)
	}
	if past := now.Sub(l.milli); past < time.Millisecond {
		if l.milliN >= burst && l.flying > 0 && len(l.open.b) < frameSize/2 {
			return time.Millisecond - past
		}
	} else {
		l.milli, l.milliN = now, 0
	}
	l.milliN++
	return 0
}

// advance takes the next frame that is not under way.
func (l *Link) advance(now time.Time) []byte {
	f := &l.frames[l.sent]
	if l.sent == 0 {
		l.moved = now
	}
	l.sent++
	l.flying += int64(len(f.b))
	h := l.head(now)
	h.seq = f.seq
	h.put(f.b)
	return f.b
}

func (l *Link) bare(now time.Time, flags uint8) []byte {
	h := l.head(now)
	h.flags |= flags
	b := make([]byte, headSize)
	h.put(b)
	return b
}

// head is what goes with any frame that is sent now; it pays what is owed.
func (l *Link) head(now time.Time) head {
	l.spoke, l.owed, l.unpaid = now, time.Time{}, 0
	h := head{flags: flagQuiet, life: l.life, to: l.peer, stream: l.stream, of: l.from, got: l.done, room: uint32(max(0, inMax-l.inSize)),
		good: uint32(l.c.Silence() / time.Millisecond * 2 / 3), stamp: l.clock(now), echo: l.echo(now)}
	if l.again {
		h.flags, l.again = h.flags|flagAgain, false
	}
	return h
}

// rewind has all that is under way sent again.
func (l *Link) rewind(now time.Time) {
	l.stats.Again += uint64(l.sent)
	l.sent, l.flying, l.moved = 0, 0, now
}
