package stats

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/pushd/meter/msclock"
)

// Unacked describes the bytes in a socket that the peer has not acknowledged. It is zero unless the oldest of them
// has waited for a second.
type Unacked struct {
	Bytes    uint32
	AgeMS    uint32 // time since the oldest byte was written, at least
	WaitedMS uint32 // the age of its message at that write
}

// Seconds returns the time that the oldest byte has spent in the socket.
func (u Unacked) Seconds() float64 { return float64(u.AgeMS) / 1000 }

// SetUnacked stores the state of a socket. It writes only changes, so that the column takes no memory while all
// peers keep up.
func (c *Columns) SetUnacked(slot uint32, u Unacked) {
	old := c.Unacked(slot)
	switch {
	case u == old:
		return
	case old == Unacked{}:
		c.lateSockets.Add(1)
	case u == Unacked{}:
		c.lateSockets.Add(-1)
	}
	c.Sockets[slot].Store(uint64(u.Bytes)<<32 | uint64(u.AgeMS))
	atomic.StoreUint32(&c.SocketWaited[slot], u.WaitedMS)
}

// Unacked returns the value of SetUnacked.
func (c *Columns) Unacked(slot uint32) Unacked {
	if c.lateSockets.Load() == 0 {
		return Unacked{}
	}
	packed := c.Sockets[slot].Load()
	return Unacked{Bytes: uint32(packed >> 32), AgeMS: uint32(packed), WaitedMS: atomic.LoadUint32(&c.SocketWaited[slot])}
}

// Late is a client that is now reading the data written at Since (ms clock), judging by its answers to pings.
// That data was published at Published.
type Late struct{ Slot, Since, Published uint32 }

// late returns the entry of Late for a slot.
func (src *Source) late(slot uint32) (l Late, found bool) {
	i, found := slices.BinarySearchFunc(src.Late, slot, func(l Late, slot uint32) int { return cmp.Compare(l.Slot, slot) })
	if !found {
		return l, false
	}
	return src.Late[i], true
}

// ReadsLate returns the seconds by which a client reads late, or 0. now is the ms clock.
func (src *Source) ReadsLate(slot, now uint32) float64 {
	l, found := src.late(slot)
	if !found {
		return 0
	}
	return float64(msclock.Since(now, l.Since)) / 1000
}

// UnreadAgeMS returns the age of the oldest message that was written to a late client, and that the client has not
// read. It is 0 for a client that is not late. now is the ms clock.
func (src *Source) UnreadAgeMS(slot, now uint32) uint32 {
	unacked := src.Cols.Unacked(slot)
	age := unacked.WaitedMS + unacked.AgeMS
	if l, found := src.late(slot); found {
		age = max(age, msclock.Since(now, l.Published))
	}
	return age
}

// EachLate calls f once for each connection that reads late or acknowledges late.
func (src *Source) EachLate(f func(slot uint32)) {
	c, readers := src.Cols, src.Late
	for _, l := range readers {
		f(l.Slot)
	}
	if c.lateSockets.Load() == 0 {
		return
	}
	for slot := range c.Used.Load() {
		if len(readers) > 0 && readers[0].Slot == slot {
			readers = readers[1:]
		} else if c.Sockets[slot].Load() != 0 {
			f(slot)
		}
	}
}

// isLate reports whether EachLate includes a connection.
func (src *Source) isLate(slot, now uint32) bool {
	return src.ReadsLate(slot, now) > 0 || src.Cols.Unacked(slot) != Unacked{}
}

// scanLate counts and ranks the late connections whose queue is empty.
func (s *Scanner) scanLate(src uint32, c *Columns) {
	s.srcs[src].EachLate(func(slot uint32) {
		if atomic.LoadUint32(&c.Queued[slot]) != 0 {
			return
		}
		s.with++
		e := entry{src: src, slot: slot, win: c.window(slot)}
		switch s.q.By {
		case ByWait:
			e.score = s.waitScore(src, slot)
		case ByBytes:
			e.score = uint64(c.Unacked(slot).Bytes)
		}
		if e.score > s.rank.threshold() {
			s.offer(e)
		}
	})
}

// scanBytes ranks the connections that have a queue by the bytes in the queue and in the socket.
func (s *Scanner) scanBytes(src uint32, c *Columns) {
	if c.lateSockets.Load() == 0 {
		s.scanColumn(src, c, c.QBytes)
		return
	}
	blocks(c.Used.Load(), func(from, to uint32) {
		for slot := from; slot < to; slot++ {
			queued := uint64(atomic.LoadUint32(&c.QBytes[slot]))
			if queued == 0 {
				continue
			}
			score := queued + uint64(c.Unacked(slot).Bytes)
			if score > s.rank.threshold() {
				s.offer(entry{score: score, src: src, slot: slot, win: c.window(slot)})
			}
		}
	})
}
