package tlsrecord

import (
	"crypto/tls"
	"fmt"
	"io"
)

// idleMax is how many records and messages in a row may bring nothing, as in
// crypto/tls: else a peer could keep a processor busy for nothing.
const idleMax = 16

// Open decrypts the whole records at the beginning of buf, in place. It returns
// what the client has sent in them, as one piece within buf, and how many bytes
// of buf they took; the rest is the beginning of a record, and is to be brought
// again with what follows it. An error ends the connection: io.EOF when the
// client has closed its side, anything else when a rule was broken. What came
// before it counts. Afterwards the client may be owed an Answer.
func (s *State) Open(c *Ciphers, buf []byte) (plain []byte, n int, err error) {
	if err := s.usable(); err != nil {
		return nil, 0, err
	}
	if s.flags&inClosed != 0 {
		return nil, len(buf), io.EOF
	}
	from, to := 0, 0
	for {
		size, err := s.whole(buf[n:])
		if size == 0 && err == nil {
			return buf[from:to:to], n, nil
		}
		var data []byte
		if err == nil {
			data, err = s.openOne(c, buf[n:n+size])
		}
		if err != nil {
			s.flags |= inClosed
			return buf[from:to:to], n + size, err
		}
		if to == 0 && len(data) > 0 {
			from = n + headerLen
			to = from
		}
		to += copy(buf[to:], data) // onto itself at first, then forwards
		n += size
	}
}

// refuse ends the connection with an alert.
func (s *State) refuse(a tls.AlertError, why string) error {
	s.owe(a)
	return fmt.Errorf("%s: %w", why, a)
}

// whole returns the size of the record at the beginning of buf, in bytes, or 0
// when it is not all there. It refuses one by its header, before the rest has come.
func (s *State) whole(buf []byte) (int, error) {
	if len(buf) < headerLen {
		return 0, nil
	}
	n := headerLen + int(buf[3])<<8 + int(buf[4])
	switch {
	case buf[1] != 3 || buf[2] != 3:
		return 0, s.refuse(protocolVersion, "TLS record has the wrong version")
	case n > recordMax:
		return 0, s.refuse(recordOverflow, "TLS record is too large")
	case n > len(buf):
		return 0, nil
	}
	return n, nil
}

// openOne opens a record and returns its data, if that is what it brings.
func (s *State) openOne(c *Ciphers, rec []byte) ([]byte, error) {
	header, body := rec[:headerLen], rec[headerLen:]
	if header[0] == typeChangeCipherSpec {
		// Old middleboxes want to see one. It is not encrypted, and not counted.
		if len(body) != 1 || body[0] != 1 || s.partial > 0 {
			return nil, s.refuse(unexpectedMessage, "unexpected TLS ChangeCipherSpec")
		}
		return nil, s.nothing()
	}
	aead, err := c.of(&s.in, s.suite)
	if err != nil {
		return nil, err
	}
	inner, err := aead.Open(body[:0], c.take(&s.in), body, header)
	if err != nil {
		return nil, s.refuse(badRecordMAC, "TLS record failed authentication")
	}
	if header[0] != typeData {
		return nil, s.refuse(unexpectedMessage, "unknown TLS record type")
	}
	if len(inner) > contentMax+1 {
		return nil, s.refuse(recordOverflow, "TLS record plaintext is too large")
	}
	end := len(inner) - 1
	for end >= 0 && inner[end] == 0 {
		end--
	}
	if end < 0 {
		return nil, s.refuse(unexpectedMessage, "TLS record contains only padding")
	}
	typ, content := inner[end], inner[:end:end]
	if s.partial > 0 && typ != typeHandshake {
		return nil, s.refuse(unexpectedMessage, "unexpected TLS record inside a KeyUpdate message")
	}
	switch typ {
	case typeData:
		if end == 0 {
			return nil, s.nothing()
		}
		s.idle = 0
		return content, nil
	case typeAlert:
		return nil, s.alerted(content)
	case typeHandshake:
		return nil, s.keyUpdate(c, content)
	}
	return nil, s.refuse(unexpectedMessage, "unknown TLS record type")
}

// nothing counts what brought nothing.
func (s *State) nothing() error {
	if s.idle++; s.idle > idleMax {
		return s.refuse(unexpectedMessage, "too many TLS records without data")
	}
	return nil
}

func (s *State) alerted(content []byte) error {
	if len(content) != 2 {
		return s.refuse(unexpectedMessage, "TLS alert has the wrong length")
	}
	switch a := tls.AlertError(content[1]); a {
	case closeNotify:
		return io.EOF
	case userCanceled: // a close_notify follows
		return s.nothing()
	default:
		s.flags = s.flags&^updateOwed | outClosed // a broken connection gets no answer
		return fmt.Errorf("the client closed the connection: %w", a)
	}
}

// keyUpdate takes a handshake message, of which KeyUpdate is the only one left:
// no renegotiation, no certificate that was not asked for. It may come in
// pieces, but must end with a record, since the keys change behind it.
func (s *State) keyUpdate(c *Ciphers, content []byte) error {
	if len(content) == 0 {
		return s.refuse(unexpectedMessage, "empty TLS handshake message")
	}
	for i, b := range content {
		switch want := [...]byte{typeKeyUpdate, 0, 0, 1}; {
		case int(s.partial) < len(want):
			if b != want[s.partial] {
				if s.partial == 0 {
					return s.refuse(unexpectedMessage, "unexpected TLS handshake message: only KeyUpdate is allowed")
				}
				return s.refuse(decodeError, "TLS KeyUpdate has the wrong length")
			}
			s.partial++
			continue
		case b > 1:
			return s.refuse(illegalParameter, "malformed TLS KeyUpdate")
		case i != len(content)-1:
			return s.refuse(unexpectedMessage, "TLS message spans a key change")
		}
		s.partial = 0
		if err := s.nothing(); err != nil {
			return err
		}
		if b == 1 {
			s.flags |= updateOwed
		}
		s.renewals++
		return c.next(&s.in, s.suite)
	}
	return nil
}
