package engine

import (
	"bufio"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"

	"github.com/pushfleet/pushfleet/internal/system/rawsys"
)

// Protocol says what a direct connection carries. It is the name in TLS's negotiation (ALPN).
type Protocol string

// The protocols of packages link and ask.
const (
	ProtocolLink Protocol = "pushfleet-link/1"
	ProtocolAsk  Protocol = "pushfleet-ask/1"
)

// Conn is a direct connection between two nodes. It carries messages, each after its length in four bytes,
// little-endian. The node that dials sends the other node's name and its own, and the other responds with an empty message.
type Conn struct {
	From string // the node that has dialled; empty on that node

	secured *tls.Conn
	in      *bufio.Reader
	size    [4]byte

	sending sync.Mutex
	out     []byte
}

const (
	messageMax = 64 << 20
	// joinedMax is the size up to which a message leaves in one write. A node can have a thousand connections, so their
	// buffers are small.
	joinedMax = 16 << 10
	readBytes = 512
)

func newConn(secured *tls.Conn) *Conn {
	return &Conn{secured: secured, in: bufio.NewReaderSize(secured, readBytes)}
}

// Send sends a message, and does not keep it. It waits while the socket is full, and is safe for concurrent use.
func (c *Conn) Send(message []byte) error {
	c.sending.Lock()
	defer c.sending.Unlock()
	joined := min(len(message), joinedMax-len(c.size))
	c.out = append(binary.LittleEndian.AppendUint32(c.out[:0], uint32(len(message))), message[:joined]...)
	_, err := c.secured.Write(c.out)
	if err == nil && joined < len(message) {
		_, err = c.secured.Write(message[joined:])
	}
	return err
}

// Receive returns the next message, which the caller may keep. It is for one goroutine at a time.
func (c *Conn) Receive() ([]byte, error) {
	if _, err := io.ReadFull(c.in, c.size[:]); err != nil {
		return nil, err
	}
	size := binary.LittleEndian.Uint32(c.size[:])
	if size > messageMax {
		return nil, fmt.Errorf("a message of another node has %d bytes, and the limit is %d", size, messageMax)
	}
	message := make([]byte, size)
	_, err := io.ReadFull(c.in, message)
	return message, err
}

// Close does not wait, because it sends nothing.
func (c *Conn) Close() { c.secured.NetConn().Close() }

// rawSocket reads and writes without telling the scheduler, which would often wake another thread.
type rawSocket struct {
	*net.TCPConn
	in  io.Reader
	out io.Writer
}

func withRawCalls(socket net.Conn) net.Conn {
	in, out := rawsys.Sides(socket)
	return &rawSocket{socket.(*net.TCPConn), in, out}
}

func (s *rawSocket) Read(b []byte) (int, error)  { return s.in.Read(b) }
func (s *rawSocket) Write(b []byte) (int, error) { return s.out.Write(b) }
