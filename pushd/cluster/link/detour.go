package link

import (
	"encoding/binary"
	"slices"
	"time"
)

// A link whose peer is late sends its frames through a third node, and tries the other nodes in
// turn. The peer responds through the node that a frame came from. Both keep probing the direct path,
// and return to it when it works. Links tolerate lost and reordered frames, so the third node keeps no
// state, and a cut between two nodes costs only a delay.
//
// Such a frame travels in an envelope, little-endian:
//
//	kindEnvelope (1) | leg (1) | fleet tag (2) | length of the name (2) | name | frame
const (
	kindEnvelope = 3 // in the place of a frame's version
	envelopeHead = 6

	legToThird   = 0 // the name is the receiver's
	legFromThird = 1 // the name is the sender's

	envelopesMax = 2 * inMax // bytes that wait on one link; the sender repeats a frame that is dropped

	directFor = beat * 3 / 2 // how long flagDirect is set; shorter than detourAfter
)

// detour is guarded by the link's lock.
type detour struct {
	via      *Link     // to the third node; nil while frames go directly
	began    time.Time // when the link left the direct path
	chosenAt time.Time // when via was chosen, or last brought a frame
	probedAt time.Time // the last probe of the direct path
	directAt time.Time // the last frame that came directly
	running  bool      // writeDetour is running
	wake     chan struct{}

	envelopes [][]byte // of other links, for the peer
	bytes     int
}

// detourAfter is how long a link waits for a response on one path.
func (l *Link) detourAfter() time.Duration { return max(2*beat, l.c.Silence()/6) }

func (l *Link) late(now time.Time) bool { return l.waited(now) >= l.detourAfter() }

func (d *detour) age(now time.Time) time.Duration {
	if d.via == nil {
		return 0
	}
	return now.Sub(d.began)
}

// Detoured returns how long the link has been using a third node.
func (l *Link) Detoured() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.detour.age(l.now())
}

func (l *Link) canCarry() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state == up && l.detour.via == nil && !l.late(l.now())
}

// tryNextPath chooses another third node if the peer is late. The caller must not hold the lock.
func (l *Link) tryNextPath() {
	l.mu.Lock()
	now, previous := l.now(), l.detour.via
	due := l.late(now) && now.Sub(l.detour.chosenAt) >= l.detourAfter()
	l.mu.Unlock()
	if !due || l.c.Mesh == nil {
		return
	}
	third := l.c.Mesh.thirdAfter(previous, l)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.late(now) {
		l.setPath(third, now)
	}
}

// setPath sends further frames through via, or directly if via is nil.
func (l *Link) setPath(via *Link, now time.Time) {
	d := &l.detour
	d.chosenAt = now
	if via == d.via || l.closed {
		return
	}
	if d.via == nil {
		d.began = now
	}
	d.via = via
	l.out.rewind(now)
	l.in.ackNow(now)
	notify(l.wake)
	notify(d.wake)
	if via != nil && !d.running && l.live.timer != nil {
		d.running = true
		l.running.Go(l.writeDetour)
	}
}

// notePath is called for each frame of the peer. via is nil if the frame came directly.
func (l *Link) notePath(h *head, via *Link, now time.Time) {
	d := &l.detour
	if via != nil {
		l.setPath(via, now)
		return
	}
	if d.via != nil && now.Sub(d.directAt) >= directFor { // the path may be back
		d.probedAt = now.Add(-time.Hour)
		notify(l.wake)
	}
	d.directAt = now
	if d.via != nil && h.flags&flagDirect != 0 {
		l.setPath(nil, now)
	}
}

// writeDetour runs until the detour or the link ends. It has a goroutine of its own, because
// Config.Send may block for as long as the direct path is cut.
func (l *Link) writeDetour() {
	for wait, active := l.flushDetour(); active; wait, active = l.flushDetour() {
		select {
		case <-l.detour.wake:
		case <-time.After(wait):
		case <-l.done:
			return
		}
	}
}

// flushDetour gives the frames that are due to the third node, and returns the time until the next one.
func (l *Link) flushDetour() (wait time.Duration, active bool) {
	for {
		l.mu.Lock()
		via := l.detour.via
		if via == nil {
			l.detour.running = false
			l.mu.Unlock()
			return never, false
		}
		frame, wait := l.next(l.now())
		l.mu.Unlock()
		if frame == nil {
			return wait, true
		}
		via.carry(legToThird, l.c.Peer, frame)
	}
}

// nextDirect is like next, for the frames that go to Config.Send.
func (l *Link) nextDirect(now time.Time) (frame []byte, wait time.Duration) {
	d := &l.detour
	if d.via == nil {
		frame, wait = l.next(now)
	} else {
		frame, wait = l.probeDirect(now)
	}
	if frame == nil && len(d.envelopes) > 0 {
		frame = d.envelopes[0]
		d.envelopes[0] = nil
		d.envelopes = d.envelopes[1:]
		d.bytes -= len(frame)
	}
	return frame, wait
}

func (l *Link) probeDirect(now time.Time) (frame []byte, wait time.Duration) {
	if wait := l.live.stretch(beat, l.c.Silence()) - now.Sub(l.detour.probedAt); wait > 0 {
		return nil, wait
	}
	l.detour.probedAt = now
	h := l.head(now, flagProbe)
	return h.frame(nil), 0
}

// carry queues a frame of another link for this link's peer.
func (l *Link) carry(leg byte, name string, frame []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.detour.bytes >= envelopesMax || l.state != up {
		return
	}
	head := binary.LittleEndian.AppendUint16([]byte{kindEnvelope, leg, 0, 0}, uint16(len(name)))
	envelope := slices.Concat(head, []byte(name), frame)
	l.detour.envelopes = append(l.detour.envelopes, envelope)
	l.detour.bytes += len(envelope)
	notify(l.wake)
}
