package recent

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"

	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Position identifies the set of a name's messages that a client has: it is a random start plus a step for each message,
// which is the hash of its mark. A sum does not depend on the order, so two nodes agree on a position whenever they
// have had the same messages, even if two owners sent them at the same time.
//
// A user's position has 32 bits, and is the number N of a frame. On a node without peers, it counts the messages.
type Position uint64

const positionLen = 16

// ParsePosition reads what String writes.
func ParsePosition(text string) (Position, bool) {
	b, err := hex.DecodeString(text)
	if err != nil || len(text) != positionLen {
		return 0, false
	}
	return Position(binary.BigEndian.Uint64(b)), true
}

func (p Position) String() string { return string(p.append(nil)) }

func (p Position) append(dst []byte) []byte {
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], uint64(p))
	return hex.AppendEncode(dst, b[:])
}

// wrap cuts a position to the size that it has in the log.
func (l locked) wrap(p Position) Position {
	if l.ofUsers {
		return Position(uint32(p))
	}
	return p
}

// step returns by how much a message advances the position.
func (l locked) step(mark uint64) Position {
	switch {
	case l.ofUsers && (mark == Local || !l.set.inFleet.Load()):
		return 1
	case mark == Local:
		return localStep()
	}
	return Position(mix(mark))
}

// mix spreads the marks, which are consecutive numbers (MurmurHash3's finalizer).
func mix(mark uint64) uint64 {
	mark = (mark ^ mark>>33) * 0xff51afd7ed558ccd
	mark = (mark ^ mark>>33) * 0xc4ceb9fe1a85ec53
	return mark ^ mark>>33
}

// A group's position is the first field of a message's tail, which all receivers share.
const (
	stampKey = `"gpos":"`
	stampEnd = `",`
	stampLen = len(stampKey) + positionLen + len(stampEnd)
)

// Stamped reports whether the tail of a message has a position.
func Stamped(tail []byte) bool {
	return bytes.HasPrefix(tail, []byte(stampKey)) && len(tail) > stampLen
}

// StampOf returns the position in the tail of a message, if it has one.
func StampOf(tail []byte) (Position, bool) {
	var b [8]byte
	if !Stamped(tail) {
		return 0, false
	}
	_, err := hex.Decode(b[:], tail[len(stampKey):][:positionLen])
	return Position(binary.BigEndian.Uint64(b[:])), err == nil
}

func unstamped(tail []byte) []byte {
	if Stamped(tail) {
		return tail[stampLen:]
	}
	return tail
}

// stamp makes a message of a tail and a position. It fails if the memory for messages is used up.
func stamp(messages *slab.Messages, meta slab.Meta, tail []byte, p Position) (slab.Ref, bool) {
	tail = unstamped(tail)
	msg, room, ok := messages.New(stampLen+len(tail), meta)
	if ok {
		_ = append(append(p.append(append(room[:0], stampKey...)), stampEnd...), tail...)
	}
	return msg, ok
}

// restamp replaces a reference to a message by one to a copy with a position. If it fails, it returns the message.
func restamp(messages *slab.Messages, msg slab.Ref, p Position) (slab.Ref, bool) {
	m := messages.Meta(msg)
	meta := slab.Meta{At: m.At, Published: m.Published, Deadline: m.Deadline, Key: m.Key, Class: m.Class, Transit: m.Transit}
	stamped, ok := stamp(messages, meta, messages.Tail(msg), p)
	if !ok {
		return msg, false
	}
	messages.Release(msg)
	return stamped, true
}
