// Package forward routes stored messages and follow records to the nodes that have a receiver.
//
// A Forwarder runs on a node that reads the whole store. A gateway keeps the names of its users and
// groups in Names and registers them in a Session with one forwarder. The forwarder sends numbered
// frames, in the order of the store, each with the position up to which the gateway now has
// everything for its confirmed names. Nothing is ever sent twice: after any fault the session ends,
// and the gateway reads the store itself from that position until a new session has caught up.
//
// The package has no clock, network or goroutine; its callers supply them.
//
// The store has one follow record per user, which lists all groups that the user follows. Store nodes keep these
// records in memory. A gateway looks the record up at login, and is notified of changes to the record while the user
// is connected. A gateway holds back a client's hello or ok until the forwarder has confirmed its names.
//
// JetStream's RePublish is no alternative: it would need about 2 KB of heap per connected user or group, and cannot
// show that the last message was lost.
package forward

import (
	"encoding/binary"
	"errors"

	"github.com/pushfleet/pushfleet/internal/system/codec"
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

func appendKey(b []byte, k Key) []byte { return binary.LittleEndian.AppendUint64(b, uint64(k)) }

func (m *Message) append(b []byte) []byte {
	return codec.AppendBytes(codec.AppendBytes(codec.AppendUints(b, itemMessage, codec.Bit(m.Group), uint64(m.Until), m.Stamp), m.To), m.Data)
}

func (r *Record) append(b []byte) []byte {
	b = codec.AppendBytes(codec.AppendUints(b, itemRecord, codec.Bit(r.Late), uint64(r.StoredAt), uint64(len(r.Groups))), r.User)
	for _, g := range r.Groups {
		b = codec.AppendBytes(b, g)
	}
	return b
}

func (a Activity) append(b []byte) []byte {
	return appendKey(codec.AppendUints(b, itemActivity, a.Seq, uint64(a.StoredAt)), a.Group)
}

// newDecoder returns a reader of the fields after the version.
func newDecoder(b []byte) *codec.Reader {
	d := new(codec.NewReader(b))
	if d.Uint() != version {
		d.Fail()
	}
	return d
}

// parseFrame returns a frame whose message refers to b.
func parseFrame(b []byte) (*Frame, error) {
	d := newDecoder(b)
	if !d.Failed() && !d.More() {
		return nil, errDropped
	}
	f := &Frame{Number: d.Uint(), Confirmed: d.Uint(), At: Position{Messages: d.Uint(), StoredAt: int64(d.Uint()), Follows: d.Uint()}}
	for d.More() {
		switch d.Uint() {
		case itemMessage:
			f.Message = &Message{Group: d.Bool(), Until: int64(d.Uint()), Stamp: d.Uint(), To: d.Bytes(), Data: d.Bytes()}
		case itemRecord:
			r := Record{Late: d.Bool(), StoredAt: int64(d.Uint())}
			groups := d.Uint()
			for r.User = d.Text(); groups > 0 && !d.Failed(); groups-- {
				r.Groups = append(r.Groups, d.Text())
			}
			f.Records = append(f.Records, r)
		case itemActivity:
			f.Activity = append(f.Activity, Activity{Seq: d.Uint(), StoredAt: int64(d.Uint()), Group: Key(d.Fixed64())})
		default:
			d.Fail()
		}
	}
	if d.Failed() {
		return nil, errMalformed
	}
	return f, nil
}
