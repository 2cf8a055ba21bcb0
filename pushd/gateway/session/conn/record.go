package conn

import (
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/metrics/decay"
	"github.com/pushfleet/pushfleet/pushd/gateway/admission"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/tlsconn"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/meter/outcome"
	"github.com/pushfleet/pushfleet/pushd/meter/service"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
)

// Records holds the connections of one loop. Only the loop's goroutine may use it, apart from Cols.
type Records struct {
	// Resources of the loop. The pointers are constant after construction.
	Loop      *reactor.Loop
	Cols      *stats.Columns
	Buffers   *slab.Blocks
	TLSConns  *tlsconn.Conns
	Admission *admission.Loop
	Queues    *queue.Set

	NowMS  uint32       // the loop's clock; see UpdateClock
	Totals stats.Totals // each part adds to its own counters
	Ledger service.Ledger

	// Behind returns the age of the messages that a late client is reading, or 0. It must be set before the loop runs.
	Behind func(slot uint32) time.Duration
	// Ping asks a client for a sign of life. It must also be set before the loop runs.
	Ping func(push.Handle)

	checks   map[uint32]string // the test messages of open listener checks, by slot
	unserved *service.Unserved
	unacked  service.Unacked
	census   *service.Census
	replays  *service.Replays
	wakes    service.Wakes
	restarts *service.Restarts
	arrivals []arrival // by slot
	node     *Core
	counts   *Counts
	networks *Networks
	outcomes *outcome.Meter
	mapping  *slab.Mapping
	conns    []Conn
	columns  []column
	watched  []func(dst []byte, slot uint32) []byte // see Watch
	slots    slab.Slots
	wheel    wheel
	dirty    []uint32          // slots to write to at the end of the loop iteration
	profiles map[uint32][]byte // by slot; see SetProfile
	sited    bits              // slots that are counted in Counts.Addresses
	clients  clients
	scratch  []byte
	tcp      unix.TCPInfo

	unanswered bits          // sampled slots whose client has not answered a ping yet
	earlyPings []push.Handle // the oldest first

	precopy     *Precopy // set while an upgrade copies connections that are still served
	sharedUntil int64    // ns clock until which a predecessor may have copies of the sockets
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

// New reserves address space for the connections of a loop. decrypted and failed are Plain and End of tlsconn.Config.
func New(node *Shared, loop *reactor.Loop, capacity int, decrypted func(uint32, []byte) bool, failed func(uint32, push.CloseReason, string)) (*Records, error) {
	r := &Records{node: &node.Core, counts: &node.Counts, networks: &node.Networks, outcomes: &node.Meters.Outcomes, Loop: loop, scratch: make([]byte, 0, 4<<10)}
	r.unserved, r.census = service.NewUnserved(&node.Router.Wanted), &node.Meters.Census
	r.replays, r.restarts = &node.Meters.Replays, &node.Meters.Restarts
	r.Admission = &admission.Loop{WaitMax: node.Knobs.QueueWait.Get, Pacer: admission.Pacer{Loops: max(1, loop.Loops), Cores: runtime.GOMAXPROCS(0), Quota: node.Quota}}
	n := int64(capacity) + 1 // slot 0 means no connection
	err := r.mapColumns(n)
	if err != nil {
		return nil, err
	}
	r.clients = clients{of: NewColumn[clientRef](r), ids: map[Client]uint16{}}
	r.Buffers, err = slab.NewBlocks(fmt.Sprintf("buffers-%d", loop.Index), bufferSpace)
	if err != nil {
		return nil, err
	}
	windows := slab.Take[uint32](r.mapping, n)
	r.Queues, err = queue.New(fmt.Sprintf("queues-%d", loop.Index), nodesPerLoop, node.Messages, r.Cols, windows, node.QueueKnobs)
	if err != nil {
		return nil, err
	}
	resume := func(slot uint32) {
		err := r.Rewatch(slot)
		if err != nil {
			failed(slot, push.CloseError, err.Error())
		}
	}
	r.TLSConns, err = tlsconn.New(tlsconn.Config{Server: node.TLS, Loop: loop, Buffers: r.Buffers, Admission: r.Admission, Plain: decrypted, Waits: r.MarkDirty, Resume: resume, End: failed, Outcome: r.countHandshake}, n)
	if err != nil {
		return nil, err
	}
	return r, nil
}

// Node returns what all parts of all loops share.
func (r *Records) Node() *Core { return r.node }

// Conn returns the record in a slot, which may be free.
func (r *Records) Conn(slot uint32) *Conn { return &r.conns[slot] }

// Capacity returns the number of slots, including slot 0.
func (r *Records) Capacity() int { return len(r.conns) }

// High returns the first slot that was never used.
func (r *Records) High() uint32 { return r.slots.High() }

// Live returns the number of connections.
func (r *Records) Live() int { return int(r.slots.Live()) - len(r.checks) }

// Users returns the users of a connection, the latest login first.
func (r *Records) Users(slot uint32) []string {
	return r.node.Router.Users(r.Handle(slot), r.conns[slot].Users)
}

// MemoryUsed returns the bytes that records, columns and TLS state occupy.
func (r *Records) MemoryUsed() int64 {
	used, _ := r.mapping.Used()
	return used + r.TLSConns.Used()
}

// Scratch returns an empty buffer, whose contents are valid until the next call.
func (r *Records) Scratch() []byte { return r.scratch }

// UpdateClock sets NowMS. Call it wherever the loop enters a part.
func (r *Records) UpdateClock() { r.NowMS = reactor.MS(r.Loop.Now()) }

// Unmap frees the memory of all connections. The loop must have ended.
func (r *Records) Unmap() error {
	return errors.Join(r.TLSConns.Close(), r.Queues.Close(), r.Buffers.Close(), r.mapping.Close())
}

// mapColumns lays one loop's records and columns out in one mapping.
func (r *Records) mapColumns(n int64) error {
	m, err := slab.Map(fmt.Sprintf("conns-%d", r.Loop.Index), 4<<10+n*connSpace)
	if err != nil {
		return err
	}
	column := func() []uint32 { return slab.Take[uint32](m, n) }
	r.mapping = m
	r.conns = slab.Take[Conn](m, n)
	r.slots = slab.NewSlots(column())
	r.Cols = &stats.Columns{Loop: r.Loop.Index, Node: r.node.Node,
		Ident: column(), Queued: column(), QBytes: column(), Drops: column(), RTT: column(), Owner: column(), WinOf: column(),
		Sockets: slab.Take[atomic.Uint64](m, n), Win: slab.Take[decay.Windows](m, n), Keys: slab.Take[decay.Keys](m, n),
		Service: slab.Take[decay.Service](m, n), SilentSince: column(), SocketWaited: column(), Handling: slab.Take[atomic.Uint64](m, n)}
	r.arrivals = slab.Take[arrival](m, n)
	return nil
}

// Handle returns the fleet-wide name of the connection in a slot.
func (r *Records) Handle(slot uint32) push.Handle {
	return push.MakeHandle(r.node.Node, uint8(r.Loop.Index), slot, r.conns[slot].gen)
}

// At returns the connection that a handle names, nil if it is gone.
func (r *Records) At(h push.Handle) *Conn {
	slot := h.Slot()
	if slot == 0 || slot >= r.slots.High() {
		return nil
	}
	if c := &r.conns[slot]; c.gen == h.Gen() && c.state != StateFree {
		return c
	}
	return nil
}

// MarkDirty has a connection written to at the end of the turn.
func (r *Records) MarkDirty(slot uint32) {
	if c := &r.conns[slot]; !c.Is(flagDirty) {
		c.Set(flagDirty)
		r.dirty = append(r.dirty, slot)
	}
}

// Dirty returns the slots that wait for a write.
func (r *Records) Dirty() []uint32 { return r.dirty }

// DrainDirty passes the dirty slots to write, which must call Conn.Clean for each. Slots that become dirty
// meanwhile wait for the next call.
func (r *Records) DrainDirty(write func(slots []uint32)) {
	slots := r.dirty
	r.dirty = nil
	write(slots)
	if r.dirty == nil {
		r.dirty = slots[:0]
	}
}

// Clean lets MarkDirty list a connection again.
func (c *Conn) Clean() { c.Clear(flagDirty) }

// NowMS64 returns the loop's clock in ms, without wrapping.
func (r *Records) NowMS64() uint64 { return uint64(r.Loop.Now()) / 1e6 }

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
