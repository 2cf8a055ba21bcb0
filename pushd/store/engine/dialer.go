package engine

import (
	"errors"
	"net"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/system/rawsys"
)

// dialWait is how long a dial to a single server may hold the lock of its nats.Conn.
const dialWait = 20 * time.Millisecond

// errLater looks to nats.Connect like a server that is not there yet.
var errLater = errors.Join(errors.New("not connected yet"), syscall.ECONNREFUSED)

// dialer keeps an address that does not answer, such as that of a deleted pod, from blocking the node.
// nats.go dials with the connection's lock held, so Close, IsClosed and Publish would wait for dialMax.
// Dial therefore leaves a slow attempt running, and delay, which nats.go calls without the lock, waits
// for it. A connection with several servers dials as usual, because it would skip the slow ones.
type dialer struct {
	dial func(network, address string) (net.Conn, error)

	mu      sync.Mutex
	address string // of the first call
	several bool
	pending *attempt
	waits   int // calls of delay since the last connection that were not retries
}

type attempt struct {
	done chan struct{}
	conn net.Conn
	err  error
}

func newDialer() *dialer {
	tcp := net.Dialer{Timeout: dialMax, KeepAlive: -1, Control: limitRetransmits}
	return &dialer{dial: func(network, address string) (net.Conn, error) {
		c, err := tcp.Dial(network, address)
		if err != nil {
			return nil, err
		}
		return rawsys.WithRawWrites(c), nil
	}}
}

// Dial refuses the first call, for which nats.Connect would wait.
func (d *dialer) Dial(network, address string) (net.Conn, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.address == "" {
		d.address = address
		return nil, errLater
	}
	if d.several = d.several || address != d.address; d.several {
		return d.dial(network, address)
	}
	if d.pending == nil {
		d.pending = d.begin(network, address)
	}
	select {
	case <-d.pending.done:
		a := d.pending
		d.pending = nil
		return a.conn, a.err
	case <-time.After(dialWait):
		return nil, errLater
	}
}

func (d *dialer) begin(network, address string) *attempt {
	a := &attempt{done: make(chan struct{})}
	go func() { // ends within dialMax
		a.conn, a.err = d.dial(network, address)
		close(a.done)
		if a.err == nil {
			time.AfterFunc(dialMax, func() { d.discard(a) })
		}
	}()
	return a
}

// discard closes a connection that nobody has taken, because the nats.Conn was closed meanwhile.
func (d *dialer) discard(a *attempt) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.pending == a {
		d.pending = nil
		a.conn.Close()
	}
}

// delay is the pause before the n-th call of Dial since the last connection.
func (d *dialer) delay(n int) time.Duration {
	d.mu.Lock()
	if n <= 1 {
		d.waits = 0
	}
	a := d.pending
	if a == nil || d.several {
		defer d.mu.Unlock()
		return retryDelay(n - d.waits)
	}
	d.waits++
	d.mu.Unlock()
	<-a.done
	return 0
}

func limitRetransmits(_, _ string, c syscall.RawConn) (err error) {
	lost := c.Control(func(fd uintptr) {
		err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(writeMax/time.Millisecond))
	})
	return errors.Join(lost, err)
}
