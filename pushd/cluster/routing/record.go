package routing

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// A record is its kind, followed by the listed values. Numbers are uvarints, names 8 bytes, and a
// text has its length in front. A receiver skips unknown kinds. Release 0.2.0 uses lower-case kinds.
const (
	kindHello       byte = 'H' // serial, how long ago the sender's previous stream failed, the receiver's epoch
	kindStatus      byte = 'S' // flags, digest of the member list, optionally the members' hashes
	kindSuspect     byte = 'X' // a member that does not respond
	kindMissed      byte = 'M' // the receiver's epoch, partitions
	kindOwed        byte = 'G' // a gateway, and the values of a missed record for it
	kindCutOff      byte = '1' // an owner, a gateway that cannot reach it, the gateway's epoch, the serial of its last hello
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

// NeedsGateway reports whether a record leads to work on connections or replay buffers. A process
// that has handed those to its successor must leave such a record to the successor.
func NeedsGateway(record []byte) bool {
	switch record[0] {
	case kindHello, kindMissed, kindPublish, kindDeliver, kindRoster, kindRecall, kindRead:
		return true
	}
	return false
}

type writer []byte

func (w *writer) uint(v uint64)            { *w = binary.AppendUvarint(*w, v) }
func (w *writer) hash(v uint64)            { *w = binary.LittleEndian.AppendUint64(*w, v) }
func (w *writer) age(d time.Duration)      { w.uint(uint64(max(0, d) / time.Millisecond)) }
func (w *writer) bytes(b []byte)           { w.uint(uint64(len(b))); *w = append(*w, b...) }
func (w *writer) text(s string)            { w.uint(uint64(len(s))); *w = append(*w, s...) }
func (w *writer) partition(p partition.ID) { w.uint(uint64(p)) }

func (w *writer) bool(v bool) {
	if v {
		w.uint(1)
	} else {
		w.uint(0)
	}
}

// reader returns zero values once the record has turned out to be malformed.
type reader struct {
	b   []byte
	bad bool
}

func (r *reader) more() bool { return len(r.b) > 0 }
func (r *reader) fail()      { r.b, r.bad = nil, true }

func (r *reader) uint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.fail()
		return 0
	}
	r.b = r.b[n:]
	return v
}

// count reads the length of a list, which cannot exceed the rest of the record.
func (r *reader) count() int {
	n := r.uint()
	if n > uint64(len(r.b)) {
		r.fail()
		return 0
	}
	return int(n)
}

func (r *reader) hash() uint64 {
	if len(r.b) < 8 {
		r.fail()
		return 0
	}
	v := binary.LittleEndian.Uint64(r.b)
	r.b = r.b[8:]
	return v
}

func (r *reader) bytes() []byte {
	n := r.count()
	b := r.b[:n:n]
	r.b = r.b[n:]
	return b
}

func (r *reader) partition() partition.ID {
	p := r.uint()
	if p > uint64(partition.Last) {
		r.fail()
		return 0
	}
	return partition.ID(p)
}

func (r *reader) bool() bool           { return r.uint() != 0 }
func (r *reader) text() string         { return string(r.bytes()) }
func (r *reader) name() partition.Name { return partition.Name(r.hash()) }

func (r *reader) age() time.Duration {
	return time.Duration(min(r.uint(), 1<<40)) * time.Millisecond
}
