package routing

import (
	"cmp"
	"encoding/binary"
	"errors"
	"time"

	"github.com/pushfleet/pushfleet/internal/codec"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// A record is its kind, followed by the listed values. Numbers are uvarints, names 8 bytes, and a
// text has its length in front. A receiver skips unknown kinds. previous.go has further kinds.
const (
	kindHello       byte = 'H' // see hello
	kindStatus      byte = 'S' // flags, digest of the member list, optionally the members' hashes
	kindAgreed      byte = '5' // the digest that all members have sent to a new node, and the age of its join
	kindSuspect     byte = 'X' // a member that does not respond
	kindMarkers     byte = '2' // see markers.write
	kindBounce      byte = '3' // serial of a publish record, a gateway, whether it is reachable again, indexes of messages
	kindFollow      byte = 'F' // serial, then per partition: ID, names, rooms with their users and info
	kindUnfollow    byte = 'U' // serial, partitions
	kindSubscribe   byte = 'B' // serial, names
	kindUnsubscribe byte = 'N' // names
	kindConfirm     byte = 'K' // serial, then per partition: ID, age and tag of its last group message
	kindPublish     byte = 'P' // serial, flags, origin, the entry node's stamp, messages
	kindDeliver     byte = 'D' // the same, with the owner's stamp before the messages
	kindAnswer      byte = 'A' // serial, results, counts, payloads
	kindIDs         byte = 'I' // triples of a partition, the hash of a message ID, and its age
	kindAttend      byte = 'J' // group, user, whether the user is present, info
	kindRoster      byte = 'L' // group, mode, pairs of a user and info
	kindRecall      byte = 'R' // serial, name, flags, the previous gateway, query
	kindCut         byte = 'C' // serial of a recall
	kindRead        byte = 'W' // serial, query
	kindTurn        byte = 'E' // serial, a failed gateway and its epoch, pairs of an online name and a change
	kindBackup      byte = 'Y' // mode, and the values of that mode
)

// ErrRecord is returned for a malformed record.
var ErrRecord = errors.New("malformed record from another node")

// Record is a record that Decode has prepared for Node.Receive.
type Record struct {
	kind   byte
	rest   []byte
	batch  *Batch  // of a valid publish or deliver record
	answer *Answer // of a valid answer record
}

// Decode does the work for a record that needs no state, so it may run outside the node's lock. It keeps b.
func Decode(b []byte) Record {
	if len(b) == 0 {
		return Record{}
	}
	record := Record{kind: b[0], rest: b[1:]}
	switch r := newReader(record.rest); record.kind {
	case kindPublish, kindDeliver:
		if batch := readBatch(record.kind, r); !r.Failed() {
			record.batch = &batch
		}
	case kindAnswer:
		if answer := readAnswer(r); !r.Failed() {
			record.answer = answer
		}
	}
	return record
}

// NeedsGateway reports whether a record leads to work on connections or replay buffers. A process
// that has handed those to its successor must leave such a record to the successor.
func NeedsGateway(record []byte) bool {
	switch record[0] {
	case kindHello, kindMarkers, kindMissed, kindSingle, kindPublish, kindDeliver, kindRoster, kindRecall, kindRead:
		return true
	}
	return false
}

type writer []byte

func (w *writer) uint(v uint64)            { *w = binary.AppendUvarint(*w, v) }
func (w *writer) hash(v uint64)            { *w = binary.LittleEndian.AppendUint64(*w, v) }
func (w *writer) age(d time.Duration)      { w.uint(uint64(max(0, d) / time.Millisecond)) }
func (w *writer) bytes(b []byte)           { *w = codec.AppendBytes(*w, b) }
func (w *writer) text(s string)            { *w = codec.AppendBytes(*w, s) }
func (w *writer) partition(p partition.ID) { w.uint(uint64(p)) }

// time writes a time, or 0 for none, in a form that does not depend on this node's clock.
func (w *writer) time(t, now time.Duration) {
	w.bool(t != 0)
	w.age(now - cmp.Or(t, now))
}

func (w *writer) bool(v bool) {
	w.uint(codec.Bit(v))
}

// reader adds the types of this package to codec.Reader.
type reader struct {
	codec.Reader
	size int
}

func newReader(b []byte) *reader { return &reader{codec.NewReader(b), len(b)} }

func (r *reader) partition() partition.ID {
	return partition.ID(r.UintUpTo(uint64(partition.Last)))
}

func (r *reader) name() partition.Name { return partition.Name(r.Fixed64()) }

func (r *reader) age() time.Duration {
	return time.Duration(min(r.Uint(), 1<<40)) * time.Millisecond
}

func (r *reader) time(now time.Duration) time.Duration {
	set, age := r.Bool(), r.age()
	if !set {
		return 0
	}
	return max(1, now-age)
}
