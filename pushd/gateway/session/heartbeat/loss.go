package heartbeat

import (
	"math"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// The kernel counts a socket's retransmissions only since it opened, and those of the host include other programs.
// The loop therefore follows a fixed number of busy sockets over time.
const (
	lossSockets = 64
	lossEveryMS = 2000
	lossDecay   = 0.9    // for each reading, so that the counts cover about 20 s
	lossIdleMS  = 20_000 // without a segment, after which a socket leaves the sample
	lossyMS     = 15_000 // for which a loss counts as current
	lossyShare  = 0.04
	lossyMin    = 1.1  // segments, so that a single loss never counts
	fullSegment = 1200 // bytes; smaller segments fit every path
)

// lossSample is indexed by slot, modulo its size.
type lossSample struct {
	sockets [lossSockets]socketLoss
	readAt  uint32 // ms clock
}

type socketLoss struct {
	conn       push.Handle // 0 for a free entry
	last       tcpCounts
	sent, lost float64 // segments, decayed
	lostAt     uint32  // ms clock
	stuck      bool
}

type tcpCounts struct {
	sent, resent, needless  uint32
	resentBytes, windowFull uint64
}

func countsOf(i *unix.TCPInfo) tcpCounts {
	return tcpCounts{i.Data_segs_out, i.Total_retrans, i.Dsack_dups, i.Bytes_retrans, i.Rwnd_limited}
}

func (s *socketLoss) update(info *unix.TCPInfo, nowMS uint32) {
	now, before := countsOf(info), s.last
	resent := now.resent - before.resent
	if now.windowFull > before.windowFull { // a client with a full buffer discards segments itself
		resent = 0
	}
	lost := float64(resent) - float64(now.needless-before.needless)
	s.last = now
	s.sent = lossDecay*s.sent + float64(now.sent-before.sent)
	s.lost = max(0, lossDecay*s.lost+lost)
	if lost > 0 {
		s.lostAt = nowMS
		s.stuck = now.resentBytes-before.resentBytes >= fullSegment*uint64(resent)
	}
	s.stuck = s.stuck && info.Retransmits >= 3 // timeouts in a row
}

func (s *socketLoss) lossy(nowMS uint32) bool {
	return s.stuck || s.lost >= max(lossyMin, lossyShare*s.sent) && nowMS-s.lostAt < lossyMS
}

// offer adds a socket to the sample if its entry is free.
func (l *lossSample) offer(conn push.Handle, info *unix.TCPInfo) {
	if s := &l.sockets[conn.Slot()%lossSockets]; s.conn == 0 {
		*s = socketLoss{conn: conn, last: countsOf(info)}
	}
}

func (h *Heartbeat) readLoss() {
	if h.conns.NowMS-h.loss.readAt < lossEveryMS {
		return
	}
	h.loss.readAt = h.conns.NowMS
	for i := range h.loss.sockets {
		s := &h.loss.sockets[i]
		if s.conn == 0 {
			continue
		}
		if info := h.busySocket(s.conn); info != nil {
			s.update(info, h.conns.NowMS)
		} else {
			*s = socketLoss{}
		}
	}
}

// busySocket returns nil for a connection that is closed or idle.
func (h *Heartbeat) busySocket(conn push.Handle) *unix.TCPInfo {
	c := h.conns.At(conn)
	if c == nil {
		return nil
	}
	info, ok := h.conns.TCPInfo(c.FD())
	if !ok || info.Unacked == 0 && info.Last_data_sent > lossIdleMS {
		return nil
	}
	return info
}

// PacketLoss sums up the sampled sockets.
func (h *Heartbeat) PacketLoss() (p pushdapi.PacketLoss) {
	for i := range h.loss.sockets {
		s := &h.loss.sockets[i]
		if s.conn != 0 {
			p.Sampled++
		}
		// A phone that has vanished loses every segment, which says nothing about the network.
		if s.stuck || s.lossy(h.conns.NowMS) && !h.conns.Conn(s.conn.Slot()).Silent() {
			p.Lossy++
		}
		if s.stuck {
			p.Stuck++
		}
	}
	return p
}

// RecentLoss returns a connection's segments of about the last 20 s. Both are 0 unless it is sampled and lossy.
func (h *Heartbeat) RecentLoss(conn push.Handle) (sent, lost uint32) {
	s := &h.loss.sockets[conn.Slot()%lossSockets]
	if s.conn != conn || !s.lossy(h.conns.NowMS) {
		return 0, 0
	}
	return uint32(math.Ceil(s.sent)), uint32(math.Ceil(s.lost))
}
