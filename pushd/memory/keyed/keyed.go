// Package keyed hashes with a secret key that another process can go on with, which
// hash/maphash does not let it: SipHash-2-4 (Aumasson and Bernstein, 2012). Nobody
// who does not know the key can aim at a hash.
package keyed

import (
	"crypto/rand"
	"encoding/binary"
	"math/bits"
)

// Key is the secret.
type Key [2]uint64

// New makes a random key.
func New() (k Key) {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails
	return Key{binary.LittleEndian.Uint64(b[:]), binary.LittleEndian.Uint64(b[8:])}
}

// state is the four words that the rounds mix.
type state struct{ a, b, c, d uint64 }

func (s *state) round() {
	s.a += s.b
	s.b = bits.RotateLeft64(s.b, 13) ^ s.a
	s.a = bits.RotateLeft64(s.a, 32)
	s.c += s.d
	s.d = bits.RotateLeft64(s.d, 16) ^ s.c
	s.a += s.d
	s.d = bits.RotateLeft64(s.d, 21) ^ s.a
	s.c += s.b
	s.b = bits.RotateLeft64(s.b, 17) ^ s.c
	s.c = bits.RotateLeft64(s.c, 32)
}

func (s *state) take(word uint64) {
	s.d ^= word
	s.round()
	s.round()
	s.a ^= word
}

// Sum hashes b.
func (k Key) Sum(b []byte) uint64 {
	s := state{k[0] ^ 0x736f6d6570736575, k[1] ^ 0x646f72616e646f6d, k[0] ^ 0x6c7967656e657261, k[1] ^ 0x7465646279746573}
	last := uint64(len(b)) << 56
	for ; len(b) >= 8; b = b[8:] {
		s.take(binary.LittleEndian.Uint64(b))
	}
	for i, c := range b {
		last |= uint64(c) << (8 * i)
	}
	s.take(last)
	s.c ^= 0xff
	for range 4 {
		s.round()
	}
	return s.a ^ s.b ^ s.c ^ s.d
}
