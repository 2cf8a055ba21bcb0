package tlsconn

import (
	"crypto/tls"
	"errors"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// Stays tells that what TLS has agreed on with a client cannot leave the process:
// during a handshake, and where crypto/tls has the records.
func (t *Conns) Stays(slot uint32) bool { return t.Has(slot) && t.conns[slot].stage != stageOwn }

// Fields of a connection's TLS state.
const (
	fieldKeys          = 1
	fieldPartialRecord = 2
	fieldUnsent        = 3
	fieldUser          = 4
	fieldExpires       = 5
	fieldSuite         = 6
	fieldResumed       = 7
)

// HandOver describes the TLS of a connection for another process, which goes on with it
// once it was given away here; nil without TLS. The description grows old when Mark
// changes. It is valid until the next call, and without keys if the connection Stays.
func (t *Conns) HandOver(slot uint32) handover.Enc {
	if !t.Has(slot) {
		return nil
	}
	o := &t.own.conns[slot]
	keys, _ := o.Marshal(t.keys[:0]) // an error is that there are none
	e := &t.described
	*e = (*e)[:0]
	e.Bytes(fieldKeys, keys)
	if o.part != 0 {
		e.Bytes(fieldPartialRecord, t.Buffers.Bytes(o.part, int(o.partLen)))
	}
	c := &t.conns[slot]
	if c.len > 0 {
		e.Bytes(fieldUnsent, t.Buffers.Bytes(c.rest, int(c.off+c.len))[c.off:])
	}
	e.Uint(fieldSuite, uint64(c.suite))
	if c.resumed {
		e.Uint(fieldResumed, 1)
	}
	if who, ok := t.known[slot]; ok && who.err == nil {
		e.Text(fieldUser, who.id.Users[0])
		e.Int(fieldExpires, who.id.Expires.Unix())
	}
	return *e
}

// Mark is another number whenever HandOver would describe something else.
func (t *Conns) Mark(slot uint32) uint64 {
	if !t.Has(slot) || t.Stays(slot) {
		return 0
	}
	c := &t.conns[slot]
	return t.own.conns[slot].Mark() ^ uint64(c.len)<<32 ^ uint64(c.off)<<16 ^ uint64(t.own.conns[slot].partLen)
}

// GiveAway has this process say nothing more on a connection, unless it TakesBack.
func (t *Conns) GiveAway(slot uint32) {
	if t.Has(slot) && !t.Stays(slot) {
		t.own.conns[slot].GiveAway()
	}
}

// Told forgets what descriptions hold of keys.
func (t *Conns) Told() {
	if t != nil {
		clear(t.described[:cap(t.described)])
		clear(t.keys[:])
	}
}

// TakeBack goes on with a connection that was given away, when the other
// process has surely said nothing on it.
func (t *Conns) TakeBack(slot uint32) {
	if t.Has(slot) && !t.Stays(slot) {
		t.own.conns[slot].TakeBack()
	}
}

// TakeOver goes on with a connection as HandOver of another process has described it.
func (t *Conns) TakeOver(slot uint32, fd int, described []byte) error {
	if t == nil {
		return errors.New("cannot take over a TLS connection: this node has no certificate")
	}
	if t.Server.broken != nil {
		return t.Server.broken
	}
	c := &t.conns[slot]
	*c = conn{fd: int32(fd), stage: stageOwn, version: uint8(slices.Index(versions[:], tls.VersionTLS13))}
	t.Server.own.Add(1)
	o := &t.own.conns[slot]
	who := certified{}
	err := errors.New("the handed-over TLS state has no keys")
	f := handover.Read(described)
	for f.Next() {
		switch f.Num {
		case fieldKeys:
			err = o.Unmarshal(f.Raw)
		case fieldPartialRecord:
			err = errors.Join(err, t.own.keep(o, f.Raw, true))
		case fieldUnsent:
			t.append(slot, f.Raw)
		case fieldUser:
			who.id.Users = []string{f.Text()}
		case fieldExpires:
			who.id.Expires = time.Unix(f.Int(), 0)
		case fieldSuite:
			c.suite = uint16(f.Uint)
		case fieldResumed:
			c.resumed = f.Uint != 0
		default:
			f.Skip()
		}
	}
	if who.id.Users != nil {
		t.known[slot] = who
	}
	return errors.Join(err, f.Err)
}
