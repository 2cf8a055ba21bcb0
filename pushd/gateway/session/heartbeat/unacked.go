package heartbeat

import (
	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/meter/msclock"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
)

// Only a system call shows whether a peer has acknowledged a write. One call for each write would cost too much, so
// the loop samples the sockets that were written to. It then checks those with bytes in flight once a second, for as
// long as they are late. Each late socket speeds up the search for others.
const (
	samplesPerTick  = 8       // at any traffic
	writesPerSample = 128     // writes that pay for one more sample
	samplesPerFind  = 128     // further samples for each late socket
	checksMax       = 512     // samples in one tick, and likewise repeated checks
	windowsMax      = 1024    // windows that one tick searches
	watchedMax      = 1 << 17 // sockets of a loop
	searchMS        = 2000    // shortest time between the starts of two searches
	activeMS        = 60_000  // without a message in this time, only pings can be in flight
)

// lateSockets finds the sockets whose peers acknowledge late.
type lateSockets struct {
	watched map[push.Handle]bool
	due     conn.FIFO[flight] // of the watched sockets, by the time of the last check

	credit     int    // samples that may be taken
	paidWrites uint64 // the part of Totals.Writes that was turned into credit
	nextWindow uint32 // of the search
	searchAt   uint32 // ms clock at the start of this search
	previousAt uint32 // the same for the search before
}

// flight dates the unacknowledged bytes of a socket.
type flight struct {
	conn      push.Handle
	acked     uint32 // the offset at the last update
	updatedAt uint32 // ms clock
	n         int
	marks     [8]mark // oldest first
}

// mark says that the stream was written up to the offset end at the ms clock at. Both wrap. waitedMS is the age at
// which the last of these messages was written.
type mark struct{ end, at, waitedMS uint32 }

// update records that pending bytes follow the offset acked. waitedMS is the age at which the latest message was
// written. The times of the result are lower limits.
func (f *flight) update(acked, pending, waitedMS, now uint32) stats.Unacked {
	f.acked = acked
	f.updatedAt = now
	for f.n > 0 && (pending == 0 || int32(f.marks[0].end-acked) <= 0) {
		f.remove(0)
	}
	if end := acked + pending; f.n == 0 || f.marks[f.n-1].end != end {
		f.add(mark{end: end, at: now, waitedMS: waitedMS})
	}
	return stats.Unacked{Bytes: pending, AgeMS: now - f.marks[0].at, WaitedMS: f.marks[0].waitedMS}
}

func (f *flight) add(m mark) {
	if f.n == len(f.marks) { // remove the mark that leaves the shortest gap
		best := 1
		for i := 2; i < f.n-1; i++ {
			if f.marks[i+1].at-f.marks[i-1].at < f.marks[best+1].at-f.marks[best-1].at {
				best = i
			}
		}
		f.remove(best)
	}
	f.marks[f.n] = m
	f.n++
}

func (f *flight) remove(i int) {
	copy(f.marks[i:], f.marks[i+1:f.n])
	f.n--
}

// pendingBytes returns the unsent and unacknowledged bytes of a socket.
func pendingBytes(c *conn.Conn, info *unix.TCPInfo) uint32 {
	if info.Unacked == 0 {
		return info.Notsent_bytes
	}
	n, err := unix.IoctlGetUint32(c.FD(), unix.SIOCOUTQ)
	if err != nil {
		return info.Notsent_bytes
	}
	return n
}

// searchSockets samples the sockets that were written to since the previous search began.
func (h *Heartbeat) searchSockets() {
	s, cols, now := &h.sockets, h.conns.Cols, h.conns.NowMS
	earned := (h.conns.Totals.Writes - s.paidWrites) / writesPerSample
	s.paidWrites += earned * writesPerSample
	s.credit = min(s.credit+samplesPerTick+int(earned), 16*checksMax)
	used := cols.WinUsed.Load()
	if s.nextWindow >= used && now-s.searchAt >= searchMS {
		s.nextWindow = 0
		s.previousAt = s.searchAt
		s.searchAt = now
	}
	floor := max(0, s.credit-checksMax)
	for end := min(used, s.nextWindow+windowsMax); s.nextWindow < end && s.credit > floor; s.nextWindow++ {
		owner := cols.Owner[s.nextWindow]
		if owner != 0 && msclock.Since(now, cols.Win[s.nextWindow].At) <= min(now-s.previousAt, activeMS) {
			s.credit--
			h.sampleSocket(owner-1, h.conns.Conn(owner-1))
		}
	}
}

func (h *Heartbeat) sampleSocket(slot uint32, c *conn.Conn) {
	if info, ok := h.conns.TCPInfo(c.FD()); ok {
		h.watchSocket(slot, c, info)
		h.loss.offer(h.conns.Handle(slot), info)
	}
}

// watchSocket begins to check a socket if messages may be in flight.
func (h *Heartbeat) watchSocket(slot uint32, c *conn.Conn, info *unix.TCPInfo) {
	if info.Unacked == 0 && info.Notsent_bytes == 0 {
		return
	}
	if !h.hadMessage(c, activeMS) && info.Notsent_bytes == 0 {
		return
	}
	s, f := &h.sockets, flight{conn: h.conns.Handle(slot)}
	if c.State() != conn.StateOpen || s.watched[f.conn] || len(s.watched) >= watchedMax {
		return
	}
	s.credit = max(0, s.credit-2) // for the further system calls
	f.update(uint32(info.Bytes_acked), pendingBytes(c, info), h.conns.WaitedMS(slot), h.conns.NowMS)
	s.watched[f.conn] = true
	s.due.Push(f)
}

// checkSockets checks the watched sockets that are due.
func (h *Heartbeat) checkSockets() {
	s := &h.sockets
	for range min(checksMax, s.due.Len()) {
		f := s.due.First()
		if h.conns.NowMS-f.updatedAt < lateLeast {
			return
		}
		s.due.Pop()
		late := h.checkSocket(&f)
		if late {
			s.due.Push(f)
		} else {
			delete(s.watched, f.conn)
		}
	}
}

// checkSocket updates the statistics of a watched socket.
func (h *Heartbeat) checkSocket(f *flight) (late bool) {
	c, slot := h.conns.At(f.conn), f.conn.Slot()
	if c == nil {
		return false
	}
	var u stats.Unacked
	if info, ok := h.conns.TCPInfo(c.FD()); ok {
		if uint32(info.Bytes_acked) != f.acked && h.conns.Cols.Unacked(slot).Bytes > 0 {
			h.conns.Alive(slot, c)
		}
		u = f.update(uint32(info.Bytes_acked), pendingBytes(c, info), h.conns.WaitedMS(slot), h.conns.NowMS)
	}
	if u.AgeMS < lateLeast {
		h.conns.Cols.SetUnacked(slot, stats.Unacked{})
		return false
	}
	if h.conns.Cols.Unacked(slot).Bytes == 0 {
		h.sockets.credit += samplesPerFind
	}
	h.conns.Cols.SetUnacked(slot, u)
	h.conns.Overdue(slot, c, "socket", u.AgeMS)
	return true
}
