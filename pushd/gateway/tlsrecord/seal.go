package tlsrecord

import (
	"crypto/tls"
	"slices"
)

// renewAfter is how many records are sealed with one AES key. RFC 8446, 5.5
// allows 2^24.5 of full size. ChaCha20-Poly1305 needs no limit, and bears it.
const renewAfter = 1 << 24

const typeKeyUpdate = 24

// Size is how much Seal adds to its destination for n bytes of content, in
// bytes, when it owes the peer an answer besides.
func Size(n int) int {
	records := (n+contentMax-1)/contentMax + 2 // an answer, and new keys
	return n + records*(Overhead+5)
}

// Seal appends records with the content b to dst, which it may have to move: Size
// says how much room it takes. What the peer is owed goes first. The bytes must
// be sent as they are, once and in order; what a socket does not take is kept,
// never sealed again.
func (s *State) Seal(c *Ciphers, dst, b []byte) ([]byte, error) {
	if err := s.usable(); err != nil {
		return dst, err
	}
	dst, err := s.Answer(c, dst)
	if err != nil {
		return dst, err
	}
	if s.flags&outClosed != 0 {
		return dst, errClosed
	}
	dst = slices.Grow(dst, Size(len(b)))
	for len(b) > 0 && err == nil {
		if s.out.seq >= renewAfter {
			if dst, err = s.renew(c, dst, false); err != nil {
				break
			}
		}
		n := min(len(b), contentMax)
		dst, err = s.record(c, dst, typeData, b[:n])
		b = b[n:]
	}
	return dst, err
}

// record appends one record.
func (s *State) record(c *Ciphers, dst []byte, typ byte, content []byte) ([]byte, error) {
	aead, err := c.of(&s.out, s.suite)
	if err != nil {
		return dst, err
	}
	dst = slices.Grow(dst, len(content)+Overhead)
	n := len(content) + 1 + tagLen
	dst = append(dst, typeData, 3, 3, byte(n>>8), byte(n))
	header, inner := dst[len(dst)-headerLen:], len(dst)
	dst = append(append(dst, content...), typ)
	return aead.Seal(dst[:inner], c.take(&s.out), dst[inner:], header), nil
}

// renew tells the peer of new keys and goes over to them; ask asks it for new
// ones of its own.
func (s *State) renew(c *Ciphers, dst []byte, ask bool) ([]byte, error) {
	message := []byte{typeKeyUpdate, 0, 0, 1, 0}
	if ask {
		message[4] = 1
	}
	dst, err := s.record(c, dst, typeHandshake, message)
	if err != nil {
		return dst, err
	}
	s.renewals++
	return dst, c.next(&s.out, s.suite)
}

// Owes tells whether Answer has something to say.
func (s *State) Owes() bool { return s.flags&(updateOwed|alertOwed) != 0 }

// Answer appends what the peer is owed after Open, to be sent: a KeyUpdate, or
// the alert that says why the connection ends.
func (s *State) Answer(c *Ciphers, dst []byte) ([]byte, error) {
	err := s.usable()
	if err == nil && s.flags&updateOwed != 0 {
		s.flags &^= updateOwed
		dst, err = s.renew(c, dst, false)
	}
	if err == nil && s.flags&alertOwed != 0 {
		s.flags = s.flags&^alertOwed | outClosed
		level := byte(2)
		if s.alert == closeNotify {
			level = 1
		}
		dst, err = s.record(c, dst, typeAlert, []byte{level, byte(s.alert)})
	}
	return dst, err
}

// CloseNotify appends the alert by which a side says that it has sent all.
// Nothing can be sealed after it.
func (s *State) CloseNotify(c *Ciphers, dst []byte) ([]byte, error) {
	if s.flags&outClosed == 0 {
		s.owe(closeNotify)
	}
	return s.Answer(c, dst)
}

// owe notes an alert to be sent; the first one stands.
func (s *State) owe(a tls.AlertError) {
	if s.flags&(alertOwed|outClosed) == 0 {
		s.flags |= alertOwed
		s.alert = a
	}
}
