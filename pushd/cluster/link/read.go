package link

import (
	"slices"
	"time"
)

// Receive takes a frame that has come from the other node; it belongs to the link from
// then on. It never waits.
func (l *Link) Receive(b []byte) error {
	h, records, err := parse(b)
	if err != nil {
		return err
	}
	l.mu.Lock()
	l.receive(&h, records, time.Now())
	l.unlock()
	return nil
}

func (l *Link) receive(h *head, records []byte, now time.Time) {
	if l.closed || h.life != l.peer && slices.Contains(l.past[:], h.life) && !l.abandoned(now) {
		return
	}
	if h.life != l.peer {
		l.met = now
		l.meet(h.life)
	}
	if fresh := int32(h.stamp - l.stamp); fresh > 0 || l.stamp == 0 {
		l.stamp, l.stampAt = h.stamp, now
	}
	if h.to != l.life || l.clock(now)-h.echo > h.good {
		// It has not heard of this side lately: it is to, and to say again what counts.
		if h.flags&flagBye == 0 {
			l.again = l.again || h.seq > 0
			l.pay(now)
		}
		return
	}
	l.heard, l.probing = now, false
	if h.flags&flagProbe != 0 {
		l.pay(now)
	}
	if h.flags&flagBye != 0 {
		if h.of == l.stream {
			l.acknowledge(h, now)
		}
		if h.flags&flagHeir != 0 && l.up {
			l.await(now)
			l.up, l.heir = false, true
			rouse(l.wake)
		} else if l.up {
			l.giveUp()
		}
		return
	}
	if !l.up {
		l.up, l.heir, l.room, l.rose = true, false, inMax, true
		l.quiet = h.flags&flagQuiet != 0
		l.pay(now) // so that it knows as well
	}
	if h.of == l.stream {
		l.acknowledge(h, now)
	}
	if h.seq > 0 {
		l.arrive(h, records, now)
	}
}

// abandoned reports whether a displaced life of the other side may return. That happens when a
// second process used the node's name for a while. By now the displaced process has given up its
// stream, so it begins a new one.
func (l *Link) abandoned(now time.Time) bool {
	wait := 2 * l.c.Silence()
	return !l.up && now.Sub(l.met) > wait && now.Sub(l.heard) > wait
}

// meet begins with another life of the other side.
func (l *Link) meet(life uint64) {
	if l.peer != 0 {
		copy(l.past[1:], l.past[:])
		l.past[0] = l.peer
	}
	l.peer, l.stamp, l.from, l.got, l.done = life, 0, 0, 0, 0
	switch {
	case l.heir:
		l.renumber()
	case l.up:
		l.giveUp()
		fallthrough
	default:
		l.name++
	}
}

// renumber makes all that waits the beginning of a stream to who goes on in the place of
// the other side.
func (l *Link) renumber() {
	l.stream++
	l.sent, l.flying, l.seq = 0, 0, 0
	for i := range l.frames {
		l.seq++
		l.frames[i].seq = l.seq
	}
}

// pay acknowledges now.
func (l *Link) pay(now time.Time) {
	l.owed = now
	rouse(l.wake)
}

func (l *Link) owe(now time.Time) {
	if l.owed.IsZero() {
		l.owed = now.Add(ackWithin)
		rouse(l.wake)
	}
}

// acknowledge forgets what the other side has.
func (l *Link) acknowledge(h *head, now time.Time) {
	n := 0
	for n < len(l.frames) && l.frames[n].seq <= h.got {
		f := &l.frames[n]
		size := int64(len(f.b))
		l.bytes -= size
		if n < l.sent {
			l.flying -= size
		}
		l.stats.Out += uint64(f.records)
		l.count(now, 0, f.records, uint32(size))
		if l.spare == nil && cap(f.b) <= 2*frameSize && &f.b[0] != l.writing {
			l.spare = f.b
		}
		n++
	}
	if n > 0 {
		l.frames = slices.Delete(l.frames, 0, n)
		l.sent = max(0, l.sent-n)
		l.moved, l.retries = now, 0
	}
	if first := l.seq + 1 - uint64(len(l.frames)); h.got+1 >= first {
		l.room = int64(h.room)
		if h.flags&flagAgain != 0 && l.sent > 0 {
			l.rewind(now)
		}
		if len(l.frames) > l.sent || n > 0 && l.open.b != nil {
			rouse(l.wake)
		}
	}
}

// arrive takes records if they are the next ones.
func (l *Link) arrive(h *head, records []byte, now time.Time) {
	if l.leaving {
		return
	}
	if h.stream > l.from {
		if l.from != 0 {
			l.name++
		}
		l.from, l.got, l.done = h.stream, 0, 0
	}
	switch {
	case h.stream < l.from:
	case h.seq == l.got+1 && (l.inSize < inMax || len(l.in) == 0):
		l.got = h.seq
		l.in = append(l.in, arrived{h.seq, h.stream, l.name, records})
		l.inSize += int64(headSize + len(records))
		rouse(l.came)
		l.owe(now) // the sender must hear of this side even if Take blocks
	case h.seq <= l.got:
		l.owe(now)
	case now.Sub(l.asked) >= askEvery:
		l.asked, l.again = now, true
		l.pay(now)
	}
}

// take hands over what has come in, until Close.
func (l *Link) take() {
	for {
		select {
		case <-l.came:
		case <-l.end:
			return
		}
		for {
			l.mu.Lock()
			if len(l.in) == 0 || l.closed || l.refused {
				l.mu.Unlock()
				break
			}
			next := l.in[0]
			l.in = slices.Delete(l.in, 0, 1)
			l.mu.Unlock()
			taken := l.c.Take(next.name, Records(next.records))
			l.mu.Lock()
			if taken {
				l.took(&next)
			} else {
				l.refused, l.leaving = true, true
			}
			l.mu.Unlock()
		}
	}
}

// took makes room, and has it acknowledged.
func (l *Link) took(a *arrived) {
	if a.from == l.from {
		l.done = a.seq
	}
	l.inSize -= int64(headSize + len(a.records))
	for r := Records(a.records); ; l.stats.In++ {
		if _, ok := r.Next(); !ok {
			break
		}
	}
	if l.unpaid += int64(len(a.records)); l.unpaid >= ackBytes {
		l.pay(time.Now())
	} else {
		l.owe(time.Now())
	}
}
