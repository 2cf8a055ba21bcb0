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

// savedConn is handover.Conn.TLS.
//
//handover:record
type savedConn struct {
	keys          []byte  `handover:"1"`
	partialRecord []byte  `handover:"2"`
	unsent        []byte  `handover:"3"`
	suite         uint16  `handover:"6"`
	resumed       bool    `handover:"7"`
	user          *string `handover:"4"` // that the client certificate names
	expires       int64   `handover:"5"` // of that certificate, in s since 1970
}

// HandOver describes the TLS of a connection for another process, which goes on with it
// once it was given away here; nil without TLS. The description grows old when Mark
// changes. It is valid until the next call, and without keys if the connection Stays.
func (t *Conns) HandOver(slot uint32) handover.Enc {
	if !t.Has(slot) {
		return nil
	}
	o := &t.own.conns[slot]
	c := &t.conns[slot]
	saved := savedConn{suite: c.suite, resumed: c.resumed}
	saved.keys, _ = o.Marshal(t.keys[:0]) // an error is that there are none
	if o.part != 0 {
		saved.partialRecord = t.Buffers.Bytes(o.part, int(o.partLen))
	}
	if c.len > 0 {
		saved.unsent = t.Buffers.Bytes(c.rest, int(c.off+c.len))[c.off:]
	}
	if who, ok := t.known[slot]; ok && who.err == nil {
		saved.user = &who.id.Users[0]
		saved.expires = who.id.Expires.Unix()
	}
	t.described = t.described[:0]
	saved.Append(&t.described)
	return t.described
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
	var saved savedConn
	if err := saved.Decode(described); err != nil {
		return err
	}
	if saved.keys == nil {
		return errors.New("the handed-over TLS state has no keys")
	}
	c.suite = saved.suite
	c.resumed = saved.resumed
	err := o.Unmarshal(saved.keys)
	if saved.partialRecord != nil {
		err = errors.Join(err, t.own.keep(o, saved.partialRecord, true))
	}
	if saved.unsent != nil {
		t.append(slot, saved.unsent)
	}
	if saved.user != nil {
		var who certified
		who.id.Users = []string{*saved.user}
		who.id.Expires = time.Unix(saved.expires, 0)
		t.known[slot] = who
	}
	return err
}
