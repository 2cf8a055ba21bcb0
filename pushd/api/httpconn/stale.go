package httpconn

import (
	"errors"
	"io"
	"net"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/rawsys"
)

// staleAfter is shorter than the default time for which nodes recognize a message's ID.
const staleAfter = 45 * time.Second

// ErrStale is the error of a read whose input is dropped; see Sides.
var ErrStale = errors.New("the node was stalled, and the client has closed the connection meanwhile")

// staleFilter drops the input that has waited in the socket through a long stall, if its sender has left. That sender
// has probably retried on another node, so long ago that the fleet would deliver the messages again.
type staleFilter struct {
	in     io.Reader
	socket *net.TCPConn
	after  time.Duration
	readAt time.Time
}

// Sides is rawsys.Sides for a connection of a back end. Its reader fails instead of returning stale input.
func Sides(c net.Conn) (io.Reader, io.Writer) {
	in, out := rawsys.Sides(c)
	if socket, ok := c.(*net.TCPConn); ok {
		in = &staleFilter{in: in, socket: socket, after: staleAfter}
	}
	return in, out
}

func (f *staleFilter) Read(b []byte) (int, error) {
	n, err := f.in.Read(b)
	now := time.Now()
	if n > 0 && now.Sub(f.readAt) >= f.after && f.abandoned() {
		return 0, ErrStale
	}
	f.readAt = now
	return n, err
}

// abandoned reports whether the client has closed the connection, and has sent its last bytes long ago.
func (f *staleFilter) abandoned() (abandoned bool) {
	raw, err := f.socket.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) { // fails only for a closed socket
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		abandoned = err == nil && info.State != unix.BPF_TCP_ESTABLISHED && time.Duration(info.Last_data_recv)*time.Millisecond >= f.after
	})
	return abandoned
}
