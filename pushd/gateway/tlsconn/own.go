package tlsconn

import (
	"crypto/tls"
	"errors"
	"fmt"
	"unsafe"

	"github.com/pushfleet/pushfleet/pushd/gateway/tlsrecord"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// own does the records of TLS 1.3 by itself: of an idle connection nothing is on
// the heap. Owned by the loop.
type own struct {
	buffers *slab.Blocks
	mapping *slab.Mapping
	conns   []owned // by slot
	ciphers tlsrecord.Ciphers
	joined  []byte // the beginning of a record, and what came now
}

// owned is one connection, 224 bytes.
type owned struct {
	tlsrecord.State
	part    slab.Ref // the beginning of a record
	partLen uint32
}

// errNoRoom tells that a record cannot be kept until the rest of it comes.
var errNoRoom = errors.New("no buffer is available for a partial TLS record")

func newOwn(loop int, slots int64, buffers *slab.Blocks) (*own, error) {
	m, err := slab.Map(fmt.Sprintf("tls-keys-%d", loop), slots*int64(unsafe.Sizeof(owned{})))
	if err != nil {
		return nil, err
	}
	if err := m.Hide(); err != nil {
		m.Close()
		return nil, err
	}
	return &own{buffers: buffers, mapping: m, conns: slab.Take[owned](m, slots)}, nil
}

// put takes a connection over, whose handshake is over and of which crypto/tls has
// read less than a record more. On an error c is as it was, else nobody may use it
// any more.
func (o *own) put(slot uint32, c *tls.Conn) error {
	rest, err := o.conns[slot].Take(c)
	if err == nil {
		err = o.keep(&o.conns[slot], rest, true)
	}
	if err != nil {
		o.Free(slot)
	}
	return err
}

func (o *own) Open(slot uint32, in []byte) (plain, answer, rest []byte, err error) {
	if len(in) == 0 {
		return nil, nil, nil, nil
	}
	c := &o.conns[slot]
	if c.part != 0 {
		o.joined = append(append(o.joined[:0], o.buffers.Bytes(c.part, int(c.partLen))...), in...)
		in = o.joined
	}
	plain, n, err := c.Open(&o.ciphers, in)
	if err == nil {
		// New keys that the client has asked for go with what is sealed next: who
		// asks and asks, and does not read, makes nothing wait here.
		return plain, nil, nil, o.keep(c, in[n:], n > 0)
	}
	answer, _ = c.Answer(&o.ciphers, nil) // why the connection ends
	return plain, answer, nil, err
}

// keep holds the beginning of a record. If it is not a new one, most of it is
// there already.
func (o *own) keep(c *owned, b []byte, fresh bool) error {
	if c.part != 0 && (fresh || o.buffers.Size(c.part) < len(b)) {
		o.buffers.Free(c.part)
		c.part, c.partLen = 0, 0
	}
	if len(b) == 0 {
		return nil
	}
	if c.part == 0 {
		var ok bool
		if c.part, ok = o.buffers.Alloc(len(b)); !ok {
			return errNoRoom
		}
	}
	copy(o.buffers.Bytes(c.part, len(b))[c.partLen:], b[c.partLen:])
	c.partLen = uint32(len(b))
	return nil
}

func (o *own) Seal(slot uint32, dst, b []byte) []byte {
	dst, _ = o.conns[slot].Seal(&o.ciphers, dst, b) // fails only when nothing may be sent any more
	return dst
}

func (o *own) Bye(slot uint32, dst []byte) []byte {
	dst, _ = o.conns[slot].CloseNotify(&o.ciphers, dst)
	return dst
}

func (o *own) Free(slot uint32) {
	c := &o.conns[slot]
	if c.part != 0 {
		o.buffers.Free(c.part)
	}
	c.Wipe(&o.ciphers)
	*c = owned{}
}

// settle decides who has the records of a connection after its handshake.
func (t *Conns) settle(slot uint32, c *tls.Conn) stage {
	if t.Server.Knobs.Own.Get() && c.ConnectionState().Version == tls.VersionTLS13 {
		err := t.Server.broken
		if err == nil {
			err = t.own.put(slot, c)
		}
		if err == nil {
			t.Server.own.Add(1)
			return stageOwn
		}
		t.Server.fellBack(err)
	}
	t.std.put(slot, c)
	return stageLibrary
}
