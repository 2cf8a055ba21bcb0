package tlsconn

import (
	"errors"
	"fmt"
	"io"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/admission"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/tlsrecord"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Conns is the TLS of one loop's connections, by their slots. Only the loop may
// touch it. A nil Conns is that of a node without TLS: no connection has any.
type Conns struct {
	Config

	mapping *slab.Mapping
	conns   []conn
	shaking map[uint32]*handshake
	known   map[uint32]certified // clients with a certificate
	std     *library
	own     *own
	sealed  []byte // by the last Seal
	totals  Totals
	admitted

	described handover.Enc // by the last HandOver, and the keys in it
	keys      [tlsrecord.MarshalSize]byte
}

// Config is what Conns needs from whoever owns the connections.
type Config struct {
	Server  *Server
	Loop    *reactor.Loop
	Buffers *slab.Blocks
	// Admission has the queue in which handshakes wait for their turn.
	Admission *admission.Loop
	// Plain takes what a client has sent; false when it wants no more of it.
	Plain func(slot uint32, b []byte) (more bool)
	// Waits tells that something is to be sent by Drain, at the end of the turn.
	Waits func(slot uint32)
	// Resume has the loop read a socket again; see ReadLimit.
	Resume func(slot uint32)
	// End ends a connection. CloseNone: the client has said that nothing follows.
	End func(slot uint32, why push.CloseReason, detail string)
	// Outcome counts a handshake; reason is empty for a success. It may be nil.
	Outcome func(slot uint32, reason string)
}

// conn is the TLS of one connection, 24 bytes without pointers.
type conn struct {
	fd   int32
	rest slab.Ref // sealed bytes that the socket did not take
	off  uint32   // of them, those that it took since
	len  uint32

	stage   stage
	version uint8 // of versions
	suite   uint16
	resumed bool
	classic bool // the key exchange was not post-quantum; forgotten in an upgrade

	uncounted bool
	unproven  bool // the client's first data resets uncovered.handshakes
}

// stage says who understands the bytes of a connection.
type stage uint8

const (
	stagePlain   stage = iota // no TLS
	stageShaking              // its handshake
	stageLibrary              // crypto/tls
	stageOwn                  // tlsrecord
)

// New makes room for the connections of a loop; nil without a server.
func New(c Config, slots int64) (*Conns, error) {
	if c.Server == nil {
		return nil, nil
	}
	m, err := slab.Map(fmt.Sprintf("tls-%d", c.Loop.Index), slots*32)
	if err != nil {
		return nil, err
	}
	o, err := newOwn(c.Loop.Index, slots, c.Buffers)
	if err != nil {
		m.Close()
		return nil, err
	}
	t := &Conns{Config: c, mapping: m, conns: slab.Take[conn](m, slots), shaking: map[uint32]*handshake{}, known: map[uint32]certified{},
		std: newLibrary(), own: o}
	t.joinAdmission()
	return t, nil
}

// Close unmaps everything; the loop must have ended.
func (t *Conns) Close() error {
	if t == nil {
		return nil
	}
	return errors.Join(t.mapping.Close(), t.own.mapping.Close())
}

// Used is the memory that the TLS of all connections takes outside the heap, without
// Buffers, in bytes.
func (t *Conns) Used() int64 {
	if t == nil {
		return 0
	}
	conns, _ := t.mapping.Used()
	keys, _ := t.own.mapping.Used()
	return conns + keys
}

// Start makes a connection begin with a handshake.
func (t *Conns) Start(slot uint32, fd int) {
	t.conns[slot] = conn{fd: int32(fd), stage: stageShaking}
}

// StartUncounted is Start for a connection that no statistics are to show.
func (t *Conns) StartUncounted(slot uint32, fd int) {
	t.Start(slot, fd)
	t.conns[slot].uncounted = true
}

// Has tells whether a connection speaks TLS.
func (t *Conns) Has(slot uint32) bool { return t != nil && t.conns[slot].stage != stagePlain }

// certified is what became of a client's certificate.
type certified struct {
	id  auth.Identity
	err error
}

// HasCertificate reports whether the node can serve clients over TLS.
func (t *Conns) HasCertificate() bool { return t != nil && len(t.Server.certificates()) > 0 }

// Identity is whom a client's certificate names; ok is false without one.
func (t *Conns) Identity(slot uint32) (id auth.Identity, ok bool, err error) {
	if t == nil {
		return id, false, nil
	}
	c, ok := t.known[slot]
	return c.id, ok, c.err
}

// Waiting tells that the socket has not taken all that was sealed.
func (t *Conns) Waiting(slot uint32) bool { return t != nil && t.conns[slot].len > 0 }

// of returns who has the records of a connection.
func (t *Conns) of(slot uint32) records {
	if t.conns[slot].stage == stageOwn {
		return t.own
	}
	return t.std
}

// Take takes what came from the socket.
func (t *Conns) Take(slot uint32, b []byte) {
	if t.conns[slot].stage == stageShaking {
		t.greet(slot, b)
		return
	}
	for {
		plain, answer, rest, err := t.of(slot).Open(slot, b)
		t.reply(slot, answer)
		if c := &t.conns[slot]; c.unproven && len(plain) > 0 {
			c.unproven = false
			t.Server.uncovered.handshakes.Store(0)
		}
		if len(plain) > 0 && !t.Plain(slot, plain) {
			return
		}
		switch {
		case errors.Is(err, io.EOF):
			t.End(slot, push.CloseNone, "")
			return
		case err != nil:
			_ = t.Drain(slot) // an alert that says why
			t.fail(slot, failedRecord, err.Error())
			return
		case len(plain) == 0:
			return
		}
		b = rest
	}
}

// Send seals b, or its beginning, and writes it behind what waits. n bytes of b
// cannot be taken back. What the socket does not take then waits for Drain.
func (t *Conns) Send(slot uint32, b []byte) (n int, err error) {
	b = b[:min(len(b), RecordMax)]
	t.sealed = t.of(slot).Seal(slot, t.sealed[:0], b)
	if t.Waiting(slot) {
		t.append(slot, t.sealed)
		return len(b), t.Drain(slot)
	}
	k, err := t.write(slot, t.sealed)
	if err == nil && k < len(t.sealed) {
		t.append(slot, t.sealed[k:])
	}
	return len(b), err
}

// Drain writes what waits.
func (t *Conns) Drain(slot uint32) error {
	c := &t.conns[slot]
	if c.len == 0 {
		return nil
	}
	n, err := t.write(slot, t.Buffers.Bytes(c.rest, int(c.off+c.len))[c.off:])
	if err != nil {
		return err
	}
	c.off += uint32(n)
	if c.len -= uint32(n); c.len == 0 {
		t.Buffers.Free(c.rest)
		c.rest, c.off = 0, 0
	}
	return nil
}

// Bye tells the client that nothing follows, if its socket takes it.
func (t *Conns) Bye(slot uint32) {
	if t.Has(slot) && t.conns[slot].stage != stageShaking && !t.Waiting(slot) {
		t.sealed = t.of(slot).Bye(slot, t.sealed[:0])
		_, _ = t.write(slot, t.sealed)
	}
}

// Free forgets a connection.
func (t *Conns) Free(slot uint32) {
	if !t.Has(slot) {
		return
	}
	c := &t.conns[slot]
	if t.forget(slot) {
		t.countFailure(slot, failedLeft)
	} else if c.stage != stageShaking {
		t.of(slot).Free(slot)
		if c.stage == stageOwn {
			t.Server.own.Add(-1)
		}
	}
	if c.rest != 0 {
		t.Buffers.Free(c.rest)
	}
	delete(t.known, slot)
	*c = conn{}
}

// write gives bytes to the socket, which may take less than all.
func (t *Conns) write(slot uint32, b []byte) (n int, err error) {
	if n, err = t.Loop.Budget().Send(int(t.conns[slot].fd), b); err == unix.EAGAIN {
		return 0, nil
	}
	return n, err
}

// reply sends what TLS has to say by itself.
func (t *Conns) reply(slot uint32, b []byte) {
	if len(b) > 0 {
		t.append(slot, b)
		t.Waits(slot)
	}
}

// append lets sealed bytes wait behind those that do already. They cannot be made
// again: without room for them the connection ends.
func (t *Conns) append(slot uint32, b []byte) {
	c := &t.conns[slot]
	need := int(c.off+c.len) + len(b)
	if c.rest == 0 || t.Buffers.Size(c.rest) < need {
		r, ok := t.Buffers.Alloc(int(c.len) + len(b))
		if !ok {
			t.End(slot, push.CloseMemory, "")
			return
		}
		if c.rest != 0 {
			copy(t.Buffers.Bytes(r, int(c.len)), t.Buffers.Bytes(c.rest, int(c.off+c.len))[c.off:])
			t.Buffers.Free(c.rest)
		}
		c.rest, c.off = r, 0
	}
	copy(t.Buffers.Bytes(c.rest, int(c.off+c.len)+len(b))[c.off+c.len:], b)
	c.len += uint32(len(b))
}
