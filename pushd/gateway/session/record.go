package session

import (
	"fmt"
	"net/netip"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/decay"
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/tlsconn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/observe/stats"
)

// State is where a connection stands.
type State uint8

// The states, in the order a connection goes through them.
const (
	StateFree      State = iota
	StateProxy           // waiting for a PROXY header
	StateHandshake       // waiting for a request
	StateOpen            // receiving messages
	StateClosing         // goodbye said or due; nothing new is offered
)

var stateNames = [...]string{"free", "proxy", "handshake", "open", "closing"}

func (s State) String() string { return stateNames[s] }

type flag uint16

const (
	flagBlocked  flag = 1 << iota // the socket takes no more; EPOLLOUT will tell
	flagDirty                     // in records.dirty
	flagResume                    // frames carry positions
	flagTraced                    // somebody watches this user
	flagShut                      // our side of the socket is shut
	flagClosed                    // the close frame is written or queued: nothing may follow
	flagKeep                      // poll: the connection may ask again, or waits to do so
	flagAnswer                    // poll: end the response with this flush
	flagPeer6                     // peer address is in a block
	flagReadMore                  // input left for the next turn
	flagExpires                   // expires is set
	flagDead                      // the socket is lost: closed at the end of the turn
	flagHeld                      // what is queued waits for more
	flagSampled                   // mirrored by a tee
	flagTorn                      // was, and has a hole
	flagTextPing                  // pings are told in a control frame too
)

// Conn is everything a connection is, 144 bytes without pointers. Only the
// owning loop writes it. Statistics columns hold the rest: backlog, drops,
// round-trip time, last sign of life (24 bytes), and windows once it had a
// message (84 bytes).
type Conn struct {
	fd     int32
	gen    uint16
	flags  flag
	state  State
	proto  push.Proto
	why    push.CloseReason // when closing
	beats  uint8            // pings unanswered
	queue  queue.Q
	ws     ws.Decoder
	users  router.Link
	groups router.GLink
	in     slab.Ref // input not decodable yet
	msg    slab.Ref // client message under way
	ctl    slab.Ref // control frames that wait
	inLen  uint16
	ctlLen uint16
	ctlOff uint16
	port   uint16
	msgLen uint32

	opened    uint32  // ms clock
	expires   uint32  // s of the clock, when its earliest token ends
	readAt    uint32  // ms clock of the last read-rate refill
	readLeft  uint16  // messages the client may send now
	answer    uint16  // how long the last pong took, in answerUnit
	peer      [4]byte // IPv4, or a slab.Ref to 16 bytes
	delivered uint32
	received  uint32
	bytesOut  uint64
	pos       uint32 // position of the message offered last, with flagResume
	asked     uint32 // ms clock of the first ping without a pong, or when the token began to wait for keys; 0 none
}

func (c *Conn) is(f flag) bool { return c.flags&f != 0 }
func (c *Conn) set(f flag)     { c.flags |= f }
func (c *Conn) clear(f flag)   { c.flags &^= f }

func (r *records) setPeer(slot uint32, c *Conn, a netip.AddrPort) {
	r.writePeer(c, a)
	r.countPeer(slot, c)
}

func (r *records) writePeer(c *Conn, a netip.AddrPort) {
	c.port = a.Port()
	ip := a.Addr().Unmap()
	if ip.Is4() {
		c.peer = ip.As4()
		return
	}
	if ref, ok := r.buffers.Alloc(16); ok && ip.IsValid() {
		b := ip.As16()
		copy(r.buffers.Bytes(ref, 16), b[:])
		c.peer = [4]byte{byte(ref), byte(ref >> 8), byte(ref >> 16), byte(ref >> 24)}
		c.set(flagPeer6)
	}
}

func (c *Conn) peerRef() slab.Ref {
	return slab.Ref(c.peer[0]) | slab.Ref(c.peer[1])<<8 | slab.Ref(c.peer[2])<<16 | slab.Ref(c.peer[3])<<24
}

func (r *records) peerOf(c *Conn) netip.AddrPort {
	if c.is(flagPeer6) {
		return netip.AddrPortFrom(netip.AddrFrom16([16]byte(r.buffers.Bytes(c.peerRef(), 16))), c.port)
	}
	return netip.AddrPortFrom(netip.AddrFrom4(c.peer), c.port)
}

// records is what a loop keeps of its connections, and its clock: all parts of
// the room stand on it. Owned by the loop's goroutine.
type records struct {
	*Shared
	Loop *reactor.Loop
	Cols *stats.Columns

	mapping  *slab.Mapping
	conns    []Conn
	lastSeen []uint32 // ms clock of the last sign of life
	paces    []pace
	slots    slab.Slots
	buffers  *slab.Blocks
	tls      *tlsconn.Conns
	queues   *queue.Set
	wheel    wheel
	dirty    []uint32                 // slots to be written to at the end of the turn
	unknown  map[push.Handle]int      // see announce
	absent   map[push.Handle]*absence // clients of which other nodes are asked what they have missed
	ahead    *ahead                   // while a successor is told of connections that are still served
	nowMS    uint32
	totals   stats.Totals
	history  recording
	scratch  []byte
	tcp      unix.TCPInfo
	sited    bits // slots that are in addresses
}

// nodesPerLoop bounds the messages that wait in all queues of a loop; address
// space only, 24 bytes each.
const nodesPerLoop = 16 << 20

// bufferSpace is the address space of a loop for partial input and control
// frames; the knob conns.buffer_bytes_max says how much of it may be used.
const bufferSpace = 8 << 30

// connSpace is more than a connection takes in records and columns; address
// space only.
const connSpace = 512

// open makes room for n connections.
func (r *records) open(n int64) (err error) {
	r.absent, r.unknown = map[push.Handle]*absence{}, map[push.Handle]int{}
	if err = r.mapColumns(n); err != nil {
		return err
	}
	if r.buffers, err = slab.NewBlocks(fmt.Sprintf("buffers-%d", r.Loop.Index), bufferSpace); err != nil {
		return err
	}
	wins := slab.Take[uint32](r.mapping, n)
	r.queues, err = queue.New(fmt.Sprintf("queues-%d", r.Loop.Index), nodesPerLoop, r.Messages, r.Cols, wins, r.QueueKnobs)
	return err
}

// mapColumns lays one loop's records and columns out in one mapping.
func (r *records) mapColumns(n int64) error {
	m, err := slab.Map(fmt.Sprintf("conns-%d", r.Loop.Index), 4<<10+n*connSpace)
	if err != nil {
		return err
	}
	column := func() []uint32 { return slab.Take[uint32](m, n) }
	r.mapping, r.conns, r.slots, r.lastSeen = m, slab.Take[Conn](m, n), slab.NewSlots(column()), column()
	r.paces = slab.Take[pace](m, n)
	r.Cols = &stats.Columns{Loop: r.Loop.Index, Node: r.Node,
		Ident: column(), Queued: column(), QBytes: column(), Drops: column(), RTT: column(), Owner: column(), WinOf: column(),
		Win: slab.Take[decay.Windows](m, n), Keys: slab.Take[decay.Keys](m, n)}
	return nil
}

func (r *records) handle(slot uint32) push.Handle {
	return push.MakeHandle(r.Node, uint8(r.Loop.Index), slot, r.conns[slot].gen)
}

// at returns the connection that a handle names, nil if it is gone.
func (r *records) at(h push.Handle) *Conn {
	slot := h.Slot()
	if slot == 0 || slot >= r.slots.High() {
		return nil
	}
	if c := &r.conns[slot]; c.gen == h.Gen() && c.state != StateFree {
		return c
	}
	return nil
}

func (r *records) setState(slot uint32, s State) {
	c := &r.conns[slot]
	c.state = s
	r.Cols.SetIdent(slot, stats.Ident(c.gen, c.proto, uint8(s)))
}

func (r *records) markDirty(slot uint32) {
	if c := &r.conns[slot]; !c.is(flagDirty) {
		c.set(flagDirty)
		r.dirty = append(r.dirty, slot)
	}
}

func (r *records) due(slot uint32, kind uint8, after time.Duration) {
	every := r.Loop.TickEvery()
	r.wheel.add(entry{slot: slot, gen: r.conns[slot].gen, kind: kind}, uint64((after+every-1)/every))
}

func (r *records) nowMS64() uint64 { return uint64(r.Loop.Now()) / 1e6 }

func (r *records) freePeer(slot uint32, c *Conn) {
	r.uncountPeer(slot, c)
	if c.is(flagPeer6) {
		r.buffers.Free(c.peerRef())
		c.clear(flagPeer6)
		c.peer = [4]byte{}
	}
}

func (r *records) free(b *slab.Ref) {
	if *b != 0 {
		r.buffers.Free(*b)
		*b = 0
	}
}

// tcpInfo asks the kernel for one socket's TCP_INFO into the loop's own
// buffer: the library's wrapper allocates, and its ordinary system call wakes
// the runtime's monitor thread, too much for a sweep of a million.
func (r *records) tcpInfo(fd int) (*unix.TCPInfo, bool) {
	_, err := r.Loop.Budget().Getsockopt(fd, unix.IPPROTO_TCP, unix.TCP_INFO, unsafe.Pointer(&r.tcp), uint32(unsafe.Sizeof(r.tcp)))
	return &r.tcp, err == nil
}

// deadline converts the end of a token to seconds of the clock; the zero time is never.
func (r *records) deadline(at time.Time) uint32 {
	if at.IsZero() {
		return never
	}
	// Rounded up; beyond 136 years a token lasts for ever.
	end := r.Loop.Now() + min(int64(max(0, time.Until(at))), 1<<62)
	return uint32(min((end+1e9-1)/1e9, never))
}

// setExpiry ends the connection at a deadline.
func (c *Conn) setExpiry(deadline uint32) {
	c.set(flagExpires)
	c.expires = deadline
}

func (c *Conn) expiry() uint32 {
	if !c.is(flagExpires) {
		return never
	}
	return c.expires
}

// ttlMS is the time until the token ends, in ms; 0: it does not.
func (r *records) ttlMS(c *Conn) int64 {
	if c.expiry() == never {
		return 0
	}
	return max(1, int64(c.expires)*1000-r.Loop.Now()/1e6)
}

func (r *records) position(n uint32) string {
	return string(wire.Pos{Epoch: r.Epoch, N: n}.Append(nil))
}
