package tlsrecord

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"slices"
)

// Take makes the state of a connection whose handshake crypto/tls has finished,
// as its server. rest is what conn has read and not opened, to be given to Open
// before what follows it. From then on the connection must not be used through
// conn, not even closed: it would seal with numbers that this state uses too.
//
// The keys and the sequence numbers are read from the fields of conn. The other
// way, a KeyLogWriter, is public, but writes keys as text and tells no number:
// it would have to be guessed from the tickets sent, and a wrong guess would use
// a number twice, which gives the key of AES-GCM away. A field that another
// version of Go has moved is an error here, and SelfTest finds it at the start.
func (s *State) Take(conn *tls.Conn) (rest []byte, err error) {
	is := conn.ConnectionState()
	if !is.HandshakeComplete || is.Version != tls.VersionTLS13 {
		return nil, errors.New("only TLS 1.3 connections with a completed handshake can be taken over")
	}
	var t State
	for i := range suites {
		if suites[i].id == is.CipherSuite {
			t.suite = uint8(i + 1)
		}
	}
	if t.suite == 0 {
		return nil, fmt.Errorf("TLS cipher suite %s is not supported", tls.CipherSuiteName(is.CipherSuite))
	}
	f := fields{v: reflect.ValueOf(conn).Elem()}
	u := &suites[t.suite-1]
	t.in = f.half(u, "in")
	t.out = f.half(u, "out")
	rest = f.unread("rawInput", "buf", "off")
	if n := len(f.unread("hand", "buf", "off")) + len(f.unread("input", "s", "i")); n != 0 && f.err == nil {
		f.err = fmt.Errorf("crypto/tls has %d decrypted bytes that have not been read", n)
	}
	if f.err != nil {
		return nil, f.err
	}
	*s = t
	return rest, nil
}

// fields reads what crypto/tls does not export, and remembers the first thing
// that is not as expected.
type fields struct {
	v   reflect.Value
	err error
}

func (f *fields) get(kind reflect.Kind, path ...string) (v reflect.Value, ok bool) {
	v = f.v
	for _, name := range path {
		if v = v.FieldByName(name); !v.IsValid() {
			break
		}
	}
	if !v.IsValid() || v.Kind() != kind {
		f.err = fmt.Errorf("crypto/tls in this Go version has no field %v", path)
		return v, false
	}
	return v, f.err == nil
}

func (f *fields) half(u *suite, name string) (h half) {
	secret, ok := f.get(reflect.Slice, name, "trafficSecret")
	if !ok {
		return h
	}
	seq, ok := f.get(reflect.Array, name, "seq")
	if !ok {
		return h
	}
	if secret.Len() != u.secretLen || seq.Len() != 8 {
		f.err = fmt.Errorf("crypto/tls in this Go version has an unexpected layout: secrets have %d bytes and sequence numbers have %d bytes", secret.Len(), seq.Len())
		return h
	}
	if err := h.start(u, secret.Bytes()); err != nil {
		f.err = err
	}
	h.seq = binary.BigEndian.Uint64(seq.Bytes())
	return h
}

// unread is a copy of what a bytes.Buffer or bytes.Reader still holds.
func (f *fields) unread(name, buf, off string) []byte {
	b, ok := f.get(reflect.Slice, name, buf)
	if !ok {
		return nil
	}
	var o reflect.Value
	if name == "input" {
		o, ok = f.get(reflect.Int64, name, off)
	} else {
		o, ok = f.get(reflect.Int, name, off)
	}
	if !ok {
		return nil
	}
	return slices.Clone(b.Bytes()[o.Int():])
}
