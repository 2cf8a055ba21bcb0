package httpconn

import (
	"net"
	"net/http"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// The reasons for Server.OnSlow.
const (
	SlowUpload    = "upload"    // the request took over a second to arrive
	SlowResponse  = "response"  // the response took longer than a publisher waits for outcomes by default
	SlowAbandoned = "abandoned" // the connection ended after waiting for the rest of a request
)

const (
	uploadMax   = time.Second
	queueingMax = 250 * time.Millisecond // delayed acknowledgements add up to 200 ms to a round trip
	responseMax = 2500 * time.Millisecond
)

// timing is what a connection knows about the delays of its direct requests.
type timing struct {
	oldest    time.Time // when the first unanswered request was complete
	waiting   int       // requests since then
	rttAt     time.Time
	congested bool // as of rttAt
}

// received times a complete request. began is when its first byte arrived, or zero if it arrived at once. A request
// that fits one packet shows its delay only in the round-trip time.
// It returns the time that a slow request took to arrive, or 0.
func (c *conn) received(began, now time.Time) (upload time.Duration) {
	t := &c.timing
	if now.Sub(t.rttAt) >= time.Second {
		info := tcpInfo(c.socket)
		t.rttAt, t.congested = now, info != nil && congested(info)
	}
	if !began.IsZero() && now.Sub(began) > uploadMax {
		upload = now.Sub(began)
	}
	if t.congested || upload > 0 {
		c.slow(SlowUpload, 1)
		return upload
	}
	if t.waiting == 0 {
		t.oldest = now
	}
	t.waiting++
	return 0
}

// UploadTime returns how long a direct request took to arrive, if that was over a second, and otherwise 0.
func UploadTime(w http.ResponseWriter) time.Duration {
	if direct, ok := w.(*Response); ok {
		return direct.upload
	}
	return 0
}

// congested reports whether packets wait in a queue on the path: round trips take much longer than the shortest one.
func congested(info *unix.TCPInfo) bool {
	rtt, shortest := time.Duration(info.Rtt)*time.Microsecond, time.Duration(info.Min_rtt)*time.Microsecond
	return rtt > uploadMax || rtt-shortest > queueingMax
}

// responding times the responses that are about to be written.
func (c *conn) responding(now time.Time) {
	if c.timing.waiting > 0 && now.Sub(c.timing.oldest) > responseMax {
		c.slow(SlowResponse, c.timing.waiting)
	}
	c.timing.waiting = 0
}

// abandoned notes a connection that ends within a request. size is 0 if the head is incomplete, as with a scanner.
func (c *conn) abandoned(began time.Time, size int) {
	if !began.IsZero() && (c.served || size > 0) && time.Since(began) > uploadMax {
		c.slow(SlowAbandoned, 1)
	}
}

func (c *conn) slow(reason string, requests int) {
	if report := c.server.OnSlow; report != nil {
		for range requests {
			report(c.socket.RemoteAddr(), reason)
		}
	}
}

// backlog returns the bytes that were received and not consumed, including those in the socket.
func (c *conn) backlog() int64 {
	var inSocket int
	withSocket(c.socket, func(fd int) { inSocket, _ = unix.IoctlGetInt(fd, unix.SIOCINQ) }) // 0 after an error
	return int64(len(c.unread) + inSocket)
}

// tcpInfo returns nil unless the socket is an open TCP socket.
func tcpInfo(socket net.Conn) (info *unix.TCPInfo) {
	withSocket(socket, func(fd int) {
		if got, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			info = got
		}
	})
	return info
}

// withSocket calls f with the descriptor of a connection, if it has one and is open.
func withSocket(socket net.Conn, f func(fd int)) {
	withFD, ok := socket.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := withFD.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { f(int(fd)) }) // fails if the socket is closed
	}
}
