// Package forward routes stored messages and follow records to the nodes that have a receiver.
//
// A Forwarder runs on a node that reads the whole store. A gateway keeps the names of its users and
// groups in Names and registers them in a Session with one forwarder. The forwarder sends numbered
// frames, in the order of the store, each with the position up to which the gateway now has
// everything for its confirmed names. Nothing is ever sent twice: after any fault the session ends,
// and the gateway reads the store itself from that position until a new session has caught up.
//
// The package has no clock, network or goroutine; its callers supply them.
package forward

import (
	"encoding/binary"
	"errors"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// Key stands for the name of a user or group between nodes. Two names may have the same key,
// which only sends a gateway a message that it has no receiver for.
type Key uint64

const groupBit Key = 1 << 63

// KeyOf returns the key of a name: its FNV-1a hash, with the top bit set for a group.
func KeyOf(group bool, name []byte) Key {
	k := Key(store.Hash(name))
	if group {
		return k | groupBit
	}
	return k &^ groupBit
}

// Position is how far a node has read the store.
type Position struct {
	Messages uint64 // sequence number in the stream of messages
	StoredAt int64  // the store's time of that message, ns since 1970
	Follows  uint64 // sequence number in the stream of follow records
}

// Message is a stored message. Its sequence number is that of its frame's position.
type Message struct {
	Group bool
	To    []byte
	Until int64
	Stamp uint64
	Data  []byte
}

// Record lists all groups that a user follows, as of its frame's position.
type Record struct {
	User     string
	Groups   []string
	StoredAt int64 // the store's time of the change, ns since 1970; 0 in the response to a lookup
	Late     bool  // the forwarder was catching up when it read the change
}

// Activity is an upper bound for the newest message to a group before its registration.
type Activity struct {
	Group    Key
	Seq      uint64
	StoredAt int64
}

// Frame goes from a forwarder to a gateway.
type Frame struct {
	Number    uint64 // counts from 1 in each session
	Confirmed uint64 // the newest request that the forwarder has applied
	At        Position
	Message   *Message
	Records   []Record
	Activity  []Activity
}

// version is the first byte of each frame and request. A frame of only that byte ends the session.
const version = 1

// Items of a frame.
const (
	itemMessage = iota + 1
	itemRecord
	itemActivity
)

// Items of a request.
const (
	opOpen   = iota + 1 // the gateway's node name; in the first request only
	opAdd               // a key
	opRemove            // a key
	opLookup            // a user, whose Record the forwarder sends
	opLoaded            // all of the gateway's names are registered from here on
	opClose
)

// chunkBytes is the size at which a request or a frame takes no further item.
const chunkBytes = 8 << 10

var (
	errMalformed = errors.New("cannot parse a frame: the node that forwards stored messages is not running, or runs a different version")
	errDropped   = errors.New("the node that forwards stored messages has closed the session")
)

func appendUints(b []byte, values ...uint64) []byte {
	for _, v := range values {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

func appendText[T string | []byte](b []byte, text T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

func appendKey(b []byte, k Key) []byte { return binary.LittleEndian.AppendUint64(b, uint64(k)) }

func bit(on bool) uint64 {
	if on {
		return 1
	}
	return 0
}

func (m *Message) append(b []byte) []byte {
	return appendText(appendText(appendUints(b, itemMessage, bit(m.Group), uint64(m.Until), m.Stamp), m.To), m.Data)
}

func (r *Record) append(b []byte) []byte {
	b = appendText(appendUints(b, itemRecord, bit(r.Late), uint64(r.StoredAt), uint64(len(r.Groups))), r.User)
	for _, g := range r.Groups {
		b = appendText(b, g)
	}
	return b
}

func (a Activity) append(b []byte) []byte {
	return appendKey(appendUints(b, itemActivity, a.Seq, uint64(a.StoredAt)), a.Group)
}

// decoder reads the fields of a frame or request. After an error it is empty and returns zeros.
type decoder struct {
	rest []byte
	bad  bool
}

func newDecoder(b []byte) *decoder {
	d := &decoder{rest: b}
	if d.uint() != version {
		d.fail()
	}
	return d
}

func (d *decoder) fail()      { d.rest, d.bad = nil, true }
func (d *decoder) more() bool { return len(d.rest) > 0 }

func (d *decoder) uint() uint64 {
	v, n := binary.Uvarint(d.rest)
	if n <= 0 {
		d.fail()
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

func (d *decoder) take(n uint64) (b []byte) {
	if n > uint64(len(d.rest)) {
		d.fail()
		return nil
	}
	b, d.rest = d.rest[:n], d.rest[n:]
	return b
}

func (d *decoder) text() []byte { return d.take(d.uint()) }

func (d *decoder) key() Key {
	if b := d.take(8); b != nil {
		return Key(binary.LittleEndian.Uint64(b))
	}
	return 0
}

// parseFrame returns a frame whose message refers to b.
func parseFrame(b []byte) (*Frame, error) {
	d := newDecoder(b)
	if !d.bad && !d.more() {
		return nil, errDropped
	}
	f := &Frame{Number: d.uint(), Confirmed: d.uint(), At: Position{Messages: d.uint(), StoredAt: int64(d.uint()), Follows: d.uint()}}
	for d.more() {
		switch d.uint() {
		case itemMessage:
			f.Message = &Message{Group: d.uint() != 0, Until: int64(d.uint()), Stamp: d.uint(), To: d.text(), Data: d.text()}
		case itemRecord:
			r := Record{Late: d.uint() != 0, StoredAt: int64(d.uint())}
			groups := d.uint()
			for r.User = string(d.text()); groups > 0 && !d.bad; groups-- {
				r.Groups = append(r.Groups, string(d.text()))
			}
			f.Records = append(f.Records, r)
		case itemActivity:
			f.Activity = append(f.Activity, Activity{Seq: d.uint(), StoredAt: int64(d.uint()), Group: d.key()})
		default:
			d.fail()
		}
	}
	if d.bad {
		return nil, errMalformed
	}
	return f, nil
}
