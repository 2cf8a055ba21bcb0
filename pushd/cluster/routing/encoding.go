package routing

import (
	"cmp"
	"encoding/binary"
	"time"

	"github.com/pushfleet/pushfleet/internal/system/codec"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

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
