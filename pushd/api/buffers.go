package api

import "sync/atomic"

// bufferFree is the memory that each POST /v1/publish may use for its body or its held results.
const bufferFree = 256 << 10

// buffers is the memory beyond bufferFree, which all requests to /v1/publish share.
type buffers struct {
	max  int64
	used atomic.Int64
}

// take reserves bytes, unless too few are left.
func (b *buffers) take(bytes int64) bool {
	if bytes > b.max {
		return false
	}
	if b.used.Add(bytes) > b.max {
		b.free(bytes)
		return false
	}
	return true
}

func (b *buffers) free(bytes int64) { b.used.Add(-bytes) }
