package conn

import (
	"errors"
	"fmt"
	"net/netip"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/decay"
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/tlsconn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/observe/stats"
)

// SetPeer records the address of a client, and counts it for conns.address_max.
func (r *Records) SetPeer(slot uint32, c *Conn, a netip.AddrPort) {
	r.writePeer(c, a)
	r.countPeer(slot, c)
}

func (r *Records) writePeer(c *Conn, a netip.AddrPort) {
	c.Port = a.Port()
	ip := a.Addr().Unmap()
	if ip.Is4() {
		c.Peer = ip.As4()
		return
	}
	if ref, ok := r.Buffers.Alloc(16); ok && ip.IsValid() {
		b := ip.As16()
		copy(r.Buffers.Bytes(ref, 16), b[:])
		c.Peer = [4]byte{byte(ref), byte(ref >> 8), byte(ref >> 16), byte(ref >> 24)}
		c.Set(flagPeer6)
	}
}

// PeerOf returns the address of a client.
func (r *Records) PeerOf(c *Conn) netip.AddrPort {
	if c.Is(flagPeer6) {
		return netip.AddrPortFrom(netip.AddrFrom16([16]byte(r.Buffers.Bytes(c.peerRef(), 16))), c.Port)
	}
	return netip.AddrPortFrom(netip.AddrFrom4(c.Peer), c.Port)
}

// Records is what a loop keeps of its connections, and its clock: all parts of
// the room stand on it. Owned by the loop's goroutine.
type Records struct {
	*Shared
	profiles map[uint32][]byte // by slot; see SetProfile
	Loop     *reactor.Loop
	Cols     *stats.Columns

	Mapping   *slab.Mapping
	Conns     []Conn
	LastSeen  []uint32 // ms clock of the last sign of life
	Paces     []Pace
	Slots     slab.Slots
	Buffers   *slab.Blocks
	TLSConns  *tlsconn.Conns
	Queues    *queue.Set
	Wheel     wheel
	Dirty     []uint32                 // slots to be written to at the end of the turn
	Absent    map[push.Handle]*Absence // clients of which other nodes are asked what they have missed
	Precopy   *Precopy                 // set while an upgrade copies connections that are still served
	NowMS     uint32
	Totals    stats.Totals
	Recording recording
	Scratch   []byte
	tcp       unix.TCPInfo
	sited     bits // slots that are in addresses

	// SharedUntil is the time of the loop's clock until which a predecessor may have copies of the sockets.
	SharedUntil int64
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

// Init makes room for n connections of a loop. The caller sets TLSConns.
func (r *Records) Init(s *Shared, loop *reactor.Loop, n int64) (err error) {
	*r = Records{Shared: s, Loop: loop, Scratch: make([]byte, 0, 4<<10), Absent: map[push.Handle]*Absence{}}
	r.Recording.Log = s.History
	if err = r.mapColumns(n); err != nil {
		return err
	}
	if r.Buffers, err = slab.NewBlocks(fmt.Sprintf("buffers-%d", r.Loop.Index), bufferSpace); err != nil {
		return err
	}
	wins := slab.Take[uint32](r.Mapping, n)
	r.Queues, err = queue.New(fmt.Sprintf("queues-%d", r.Loop.Index), nodesPerLoop, r.Messages, r.Cols, wins, r.QueueKnobs)
	if err != nil {
		return err
	}
	r.Queues.OnDrop = func(slot uint32, msg slab.Ref, why push.DropReason) { r.RecordDrop(r.Handle(slot), msg, why) }
	return nil
}

// Unmap frees the memory of all connections. The loop must have ended.
func (r *Records) Unmap() error {
	return errors.Join(r.TLSConns.Close(), r.Queues.Close(), r.Buffers.Close(), r.Mapping.Close())
}

// mapColumns lays one loop's records and columns out in one mapping.
func (r *Records) mapColumns(n int64) error {
	m, err := slab.Map(fmt.Sprintf("conns-%d", r.Loop.Index), 4<<10+n*connSpace)
	if err != nil {
		return err
	}
	column := func() []uint32 { return slab.Take[uint32](m, n) }
	r.Mapping, r.Conns, r.Slots, r.LastSeen = m, slab.Take[Conn](m, n), slab.NewSlots(column()), column()
	r.Paces = slab.Take[Pace](m, n)
	r.Cols = &stats.Columns{Loop: r.Loop.Index, Node: r.Node,
		Ident: column(), Queued: column(), QBytes: column(), Drops: column(), RTT: column(), Owner: column(), WinOf: column(),
		Win: slab.Take[decay.Windows](m, n), Keys: slab.Take[decay.Keys](m, n)}
	return nil
}

// Handle returns the fleet-wide name of the connection in a slot.
func (r *Records) Handle(slot uint32) push.Handle {
	return push.MakeHandle(r.Node, uint8(r.Loop.Index), slot, r.Conns[slot].Gen)
}

// At returns the connection that a handle names, nil if it is gone.
func (r *Records) At(h push.Handle) *Conn {
	slot := h.Slot()
	if slot == 0 || slot >= r.Slots.High() {
		return nil
	}
	if c := &r.Conns[slot]; c.Gen == h.Gen() && c.State != StateFree {
		return c
	}
	return nil
}

// SetState changes the state in the record and in the statistics columns.
func (r *Records) SetState(slot uint32, s State) {
	c := &r.Conns[slot]
	c.State = s
	r.Cols.SetIdent(slot, stats.Ident(c.Gen, c.Proto, uint8(s)))
}

// MarkDirty has a connection written to at the end of the turn.
func (r *Records) MarkDirty(slot uint32) {
	if c := &r.Conns[slot]; !c.Is(FlagDirty) {
		c.Set(FlagDirty)
		r.Dirty = append(r.Dirty, slot)
	}
}

// Due adds a deadline for a connection.
func (r *Records) Due(slot uint32, kind uint8, after time.Duration) {
	every := r.Loop.TickEvery()
	r.Wheel.add(Entry{Slot: slot, Gen: r.Conns[slot].Gen, Kind: kind}, uint64((after+every-1)/every))
}

// NowMS64 returns the loop's clock in ms, without wrapping.
func (r *Records) NowMS64() uint64 { return uint64(r.Loop.Now()) / 1e6 }

// FreePeer undoes SetPeer.
func (r *Records) FreePeer(slot uint32, c *Conn) {
	r.uncountPeer(slot, c)
	if c.Is(flagPeer6) {
		r.Buffers.Free(c.peerRef())
		c.Clear(flagPeer6)
		c.Peer = [4]byte{}
	}
}

// Free releases a buffer, if there is one, and clears the reference.
func (r *Records) Free(b *slab.Ref) {
	if *b != 0 {
		r.Buffers.Free(*b)
		*b = 0
	}
}

// TCPInfo asks the kernel for one socket's TCP_INFO into the loop's own
// buffer: the library's wrapper allocates, and its ordinary system call wakes
// the runtime's monitor thread, too much for a sweep of a million.
func (r *Records) TCPInfo(fd int) (*unix.TCPInfo, bool) {
	_, err := r.Loop.Budget().Getsockopt(fd, unix.IPPROTO_TCP, unix.TCP_INFO, unsafe.Pointer(&r.tcp), uint32(unsafe.Sizeof(r.tcp)))
	return &r.tcp, err == nil
}

// Deadline converts the end of a token to seconds of the clock; the zero time is never.
func (r *Records) Deadline(at time.Time) uint32 {
	if at.IsZero() {
		return Never
	}
	// Rounded up; beyond 136 years a token lasts for ever.
	end := r.Loop.Now() + min(int64(max(0, time.Until(at))), 1<<62)
	return uint32(min((end+1e9-1)/1e9, Never))
}

// TTLMS is the time until the token ends, in ms; 0: it does not.
func (r *Records) TTLMS(c *Conn) int64 {
	if c.Expiry() == Never {
		return 0
	}
	return max(1, int64(c.Expires)*1000-r.Loop.Now()/1e6)
}

// Position returns the text form of a position in this node's replay buffers.
func (r *Records) Position(n uint32) string {
	return string(wire.Pos{Epoch: r.Epoch, N: n}.Append(nil))
}

// Copied puts bytes into a buffer of the loop; none are no buffer.
func (r *Records) Copied(b []byte) (slab.Ref, bool) {
	if len(b) == 0 {
		return 0, true
	}
	ref, ok := r.Buffers.Alloc(len(b))
	if ok {
		copy(r.Buffers.Bytes(ref, len(b)), b)
	}
	return ref, ok
}
