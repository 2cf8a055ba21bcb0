package conn

import (
	"unsafe"

	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// column is the memory of a slice that NewColumn has returned.
type column struct {
	bytes []byte
	size  int // of one element
}

func (c column) at(slot uint32) []byte { return c.bytes[int(slot)*c.size:][:c.size] }

// NewColumn returns per-connection state that only the caller can reach, indexed by slot. T must not contain
// pointers. An element is zero when its connection opens. If it changes during the pre-copy of an upgrade, the
// connection is sent again. T needs the directive handover:state; see pushd/memory/handover/generate.
func NewColumn[T any](r *Records) []T {
	elements := slab.Take[T](r.mapping, int64(len(r.conns)))
	size := int(unsafe.Sizeof(elements[0]))
	bytes := unsafe.Slice((*byte)(unsafe.Pointer(&elements[0])), size*len(elements))
	r.columns = append(r.columns, column{bytes, size})
	return elements
}
