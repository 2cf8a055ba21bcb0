package grouplog

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"

	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Position identifies the set of a group's messages that a client has: it is a random start plus the
// sum of the messages' hashed marks. A sum does not depend on the order, so two gateways agree on a
// position whenever they have had the same messages, even if two owners sent them at the same time.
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

// after returns the position that follows a message.
func (p Position) after(mark uint64) Position { return p + Position(cursor.Step(mark)) }

// The position is the first field of a message's tail, which all receivers share.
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

// metaOf copies the constant part of a message's head.
func metaOf(m *slab.Meta) slab.Meta {
	return slab.Meta{At: m.At, Published: m.Published, Deadline: m.Deadline, Key: m.Key, Class: m.Class, Transit: m.Transit}
}
