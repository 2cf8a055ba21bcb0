package tlsrecord

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/tls"
	"encoding/binary"
	"hash"

	"golang.org/x/crypto/chacha20poly1305"
)

// suite is a cipher suite of TLS 1.3.
type suite struct {
	id        uint16
	hash      func() hash.Hash
	secretLen int
	keyLen    int
	aead      func(key []byte) (cipher.AEAD, error)
}

var suites = [...]suite{
	{tls.TLS_AES_128_GCM_SHA256, sha256.New, 32, 16, newGCM},
	{tls.TLS_AES_256_GCM_SHA384, sha512.New384, 48, 32, newGCM},
	{tls.TLS_CHACHA20_POLY1305_SHA256, sha256.New, 32, 32, chacha20poly1305.New},
}

func newGCM(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

// expand is HKDF-Expand-Label of RFC 8446, 7.1, without context.
func (u *suite) expand(dst, secret []byte, label string) error {
	info := binary.BigEndian.AppendUint16(make([]byte, 0, 32), uint16(len(dst)))
	info = append(info, byte(len("tls13 ")+len(label)))
	info = append(append(append(info, "tls13 "...), label...), 0)
	out, err := hkdf.Expand(u.hash, secret, string(info), len(dst))
	copy(dst, out)
	clear(out)
	return err
}

// start begins with a new secret: other keys, and numbers from 0.
func (h *half) start(u *suite, secret []byte) error {
	*h = half{}
	copy(h.secret[:], secret)
	if err := u.expand(h.key[:u.keyLen], secret, "key"); err != nil {
		return err
	}
	return u.expand(h.iv[:], secret, "iv")
}

// next goes on to the next generation of keys, and forgets the last.
func (c *Ciphers) next(h *half, suite uint8) error {
	c.forget(h)
	u := &suites[suite-1]
	var secret [48]byte
	if err := u.expand(secret[:u.secretLen], h.secret[:u.secretLen], "traffic upd"); err != nil {
		return err
	}
	return h.start(u, secret[:u.secretLen])
}

// Ciphers makes what encrypts from the keys in a State, and keeps it for directions
// that are used again before another that has its place: to make it costs more than to seal a short
// message with it, and 1,280 bytes for the collector. One serves many
// connections, such as those of a loop, with 400 KB at most; use by one goroutine
// at a time.
type Ciphers struct {
	nonce [12]byte // here because arguments of an interface's method escape
	kept  [256]kept
}

type kept struct {
	key   [32]byte
	suite uint8
	aead  cipher.AEAD // nil after the first use
}

// place is where the AEAD of one direction is, if it is kept. The key is random,
// so one byte of it will do.
func (c *Ciphers) place(h *half) *kept { return &c.kept[h.key[0]] }

func (c *Ciphers) forget(h *half) {
	if k := c.place(h); k.key == h.key {
		*k = kept{}
	}
}

// of returns the AEAD of one direction.
func (c *Ciphers) of(h *half, suite uint8) (cipher.AEAD, error) {
	k := c.place(h)
	again := k.suite == suite && k.key == h.key
	if again && k.aead != nil {
		return k.aead, nil
	}
	u := &suites[suite-1]
	aead, err := u.aead(h.key[:u.keyLen])
	if err != nil {
		return nil, err
	}
	if *k = (kept{key: h.key, suite: suite}); again {
		k.aead = aead
	}
	return aead, nil
}

// take uses up a sequence number and returns its nonce. The number is gone
// before anything is encrypted with it, so that whatever fails afterwards cannot
// make it be used again.
func (c *Ciphers) take(h *half) []byte {
	c.nonce = h.iv
	tail := c.nonce[4:]
	binary.BigEndian.PutUint64(tail, binary.BigEndian.Uint64(tail)^h.seq)
	h.seq++
	return c.nonce[:]
}
