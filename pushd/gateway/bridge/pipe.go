package bridge

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"
)

// BufferSize is the number of bytes in each direction at which a Pipe makes the sender wait.
const BufferSize = 32 << 10

// Pipe is a loop's connection for the duration of one request. The server uses it as a net.Conn, and calls Finish
// and MarkStream. The other methods are for the loop, and never wait.
type Pipe struct {
	peer   netip.AddrPort
	notify func()

	mu          sync.Mutex
	changed     sync.Cond
	in, out     bytes.Buffer
	read, write time.Time // deadlines
	state       State
	stream      bool
	gone        bool // the loop has closed the socket
}

// State is the server's progress with a request.
type State uint8

// The states.
const (
	Running  State = iota
	Finished       // the connection can take another request
	Closed         // the connection must end after the output
)

// NewPipe returns a pipe for a client. notify must not wait. It is called when there is new output, a new State, or
// space for input.
func NewPipe(peer netip.AddrPort, notify func()) *Pipe {
	p := &Pipe{peer: peer, notify: notify}
	p.changed.L = &p.mu
	return p
}

// update runs f under the lock, and wakes all waiting reads and writes.
func (p *Pipe) update(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
	p.changed.Broadcast()
}

// await waits under the lock until ready is true. The deadline may change meanwhile.
func (p *Pipe) await(deadline *time.Time, ready func() bool) error {
	for {
		switch {
		case p.state != Running:
			return net.ErrClosed
		case !deadline.IsZero() && time.Until(*deadline) <= 0:
			return os.ErrDeadlineExceeded
		case ready():
			return nil
		case deadline.IsZero():
			p.changed.Wait()
		default:
			timer := time.AfterFunc(time.Until(*deadline), func() { p.update(func() {}) })
			p.changed.Wait()
			timer.Stop()
		}
	}
}

// Read implements net.Conn.
func (p *Pipe) Read(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	err := p.await(&p.read, func() bool { return p.in.Len() > 0 || p.gone })
	if err != nil {
		return 0, err
	}
	if p.in.Len() >= BufferSize && p.in.Len()-len(b) < BufferSize {
		p.notify()
	}
	return p.in.Read(b) // io.EOF if the buffer is empty
}

// Write implements net.Conn.
func (p *Pipe) Write(b []byte) (written int, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for written < len(b) {
		err := p.await(&p.write, func() bool { return p.out.Len() < BufferSize || p.gone })
		if err != nil {
			return written, err
		}
		if p.gone {
			return written, io.ErrClosedPipe
		}
		n := min(len(b)-written, BufferSize-p.out.Len())
		p.out.Write(b[written : written+n])
		written += n
		p.notify()
	}
	return written, nil
}

// Finish returns the connection to the loop. unread is the input that the server has read beyond its request.
func (p *Pipe) Finish(unread []byte) {
	p.update(func() {
		p.in = *bytes.NewBuffer(slices.Concat(unread, p.in.Bytes()))
		p.state = Finished
	})
	p.notify()
}

// Close implements net.Conn. The loop still writes the buffered output.
func (p *Pipe) Close() error {
	p.update(func() { p.state = Closed })
	p.notify()
	return nil
}

// MarkStream says that the request does not end by itself; see InterruptStream.
func (p *Pipe) MarkStream() { p.update(func() { p.stream = true }) }

// SetDeadline implements net.Conn.
func (p *Pipe) SetDeadline(at time.Time) error {
	p.update(func() { p.read, p.write = at, at })
	return nil
}

// SetReadDeadline implements net.Conn.
func (p *Pipe) SetReadDeadline(at time.Time) error {
	p.update(func() { p.read = at })
	return nil
}

// SetWriteDeadline implements net.Conn.
func (p *Pipe) SetWriteDeadline(at time.Time) error {
	p.update(func() { p.write = at })
	return nil
}

// LocalAddr implements net.Conn. The address is empty.
func (*Pipe) LocalAddr() net.Addr { return &net.TCPAddr{} }

// RemoteAddr implements net.Conn.
func (p *Pipe) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(p.peer) }

// Feed adds input, even if the pipe is Full.
func (p *Pipe) Feed(b []byte) { p.update(func() { p.in.Write(b) }) }

// Full reports whether the loop should stop reading the socket.
func (p *Pipe) Full() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.in.Len() >= BufferSize
}

// Unread returns a copy of the input that the server has not consumed.
func (p *Pipe) Unread() []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	return bytes.Clone(p.in.Bytes())
}

// Output moves output to b. If the state is not Running, the server adds no further output.
func (p *Pipe) Output(b []byte) (n int, state State) {
	p.update(func() {
		n = copy(b, p.out.Next(len(b)))
		state = p.state
	})
	return n, state
}

// InterruptStream makes the reads of a stream time out, so that the server ends the response.
func (p *Pipe) InterruptStream() {
	p.update(func() {
		if p.stream {
			p.read = time.Now()
		}
	})
}

// Disconnect reports that the socket is closed. The server can still read the buffered input.
func (p *Pipe) Disconnect() { p.update(func() { p.gone = true }) }
