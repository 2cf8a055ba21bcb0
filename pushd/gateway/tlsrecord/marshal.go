package tlsrecord

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
)

const (
	form = 1
	// MarshalSize is the length of what Marshal appends, in bytes.
	MarshalSize = 6 + 2*halfSize
	halfSize    = 8 + 48 + 32 + 12
)

// Marshal appends the state for another process, which goes on with Unmarshal once
// it was given away here. Until then the description grows old when Mark changes.
//
// The form is a version, the suite, what is owed and counted, and per direction
// the next number, secret, key and IV. Whoever reads it can read the connection.
func (s *State) Marshal(dst []byte) ([]byte, error) {
	if err := s.usable(); err != nil {
		return dst, err
	}
	dst = append(dst, form, s.suite, byte(s.flags), byte(s.alert), s.idle, s.partial)
	for _, h := range []*half{&s.in, &s.out} {
		dst = binary.BigEndian.AppendUint64(dst, h.seq)
		dst = append(append(append(dst, h.secret[:]...), h.key[:]...), h.iv[:]...)
	}
	return dst, nil
}

// Mark is another number whenever Marshal would append something else. It tells
// nothing of the secrets.
func (s *State) Mark() uint64 {
	h := uint64(s.renewals)<<32 | uint64(s.flags)<<24 | uint64(s.alert)<<16 | uint64(s.idle)<<8 | uint64(s.partial)
	for _, n := range [...]uint64{s.in.seq, s.out.seq} {
		h = (h ^ n) * 0x9e3779b97f4a7c15
		h ^= h >> 29
	}
	return h
}

// GiveAway has this process refuse the connection from now on: two that seal with the
// same numbers would give the key away.
func (s *State) GiveAway() { s.flags |= givenAway }

// TakeBack goes on with a connection that was given away. If the other process may
// have sealed anything, close the connection instead.
func (s *State) TakeBack() { s.flags &^= givenAway }

// Unmarshal takes the first MarshalSize bytes.
func (s *State) Unmarshal(src []byte) error {
	switch {
	case len(src) == 0:
		return errors.New("the saved TLS state is empty")
	case src[0] != form:
		return fmt.Errorf("the saved TLS state has the unsupported format %d", src[0])
	case len(src) < MarshalSize:
		return fmt.Errorf("the saved TLS state has %d bytes, expected %d", len(src), MarshalSize)
	case src[1] == 0 || int(src[1]) > len(suites) || flags(src[2]) >= givenAway || src[4] > idleMax+1 || src[5] > 4:
		return errors.New("the saved TLS state is invalid")
	}
	*s = State{suite: src[1], flags: flags(src[2]), idle: src[4], partial: src[5]}
	s.alert = tls.AlertError(src[3])
	src = src[6:]
	for _, h := range []*half{&s.in, &s.out} {
		h.seq = binary.BigEndian.Uint64(src)
		src = src[8:]
		src = src[copy(h.secret[:], src):]
		src = src[copy(h.key[:], src):]
		src = src[copy(h.iv[:], src):]
	}
	return nil
}
