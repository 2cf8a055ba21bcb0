package conn

import (
	"unsafe"
)

// BytesPerConn returns the size of a record together with its elements in all parts' columns.
func (r *Records) BytesPerConn() int {
	size := int(unsafe.Sizeof(Conn{}))
	for _, c := range r.columns {
		size += c.size
	}
	return size
}

// Len returns the number of addresses that have connections.
func (a *addresses) Len() int { return len(a.counts) }
