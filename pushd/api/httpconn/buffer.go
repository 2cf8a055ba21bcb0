package httpconn

import (
	"context"
	"math/bits"
	"sync"
	"time"
)

// receiveMax is how long an incomplete request counts against Server.Buffers, so that stalled senders block no others.
const receiveMax = time.Second

// largeIdleMax is the number of connections that may keep a grown buffer between requests. Thousands of publishers
// would otherwise each hold the memory of their largest request.
const largeIdleMax = 128

// trimBuffer is called between requests, when nothing refers to the buffer.
func (c *conn) trimBuffer() {
	if len(c.buf) <= bufferMin || c.keepsLarge {
		return
	}
	c.keepsLarge = true
	if c.server.largeIdle.Add(1) > largeIdleMax {
		c.releaseLarge()
		c.buf = make([]byte, bufferMin)
		c.unread = c.buf[:0]
	}
}

// releaseLarge lets another connection keep its grown buffer.
func (c *conn) releaseLarge() {
	if c.keepsLarge {
		c.keepsLarge = false
		c.server.largeIdle.Add(-1)
	}
}

// reservation is a request's share of Server.Buffers. The zero value is none.
type reservation struct {
	release   func()
	receiving *time.Timer
}

// growFor waits until there is memory for a request of a size, and enlarges the buffer. Until then, the request stays
// in the socket, which slows its sender. Reading the request only to refuse it would cost as much as serving it.
func (c *conn) growFor(size int) {
	capacity := int64(min(1<<bits.Len(uint(size)), bufferMax))
	if budget := c.server.Buffers; budget != nil {
		_ = budget.Acquire(context.Background(), capacity) // fails only when the context ends
		release := sync.OnceFunc(func() { budget.Release(capacity) })
		c.reserved = reservation{release, time.AfterFunc(receiveMax, release)}
	}
	c.buf = make([]byte, capacity)
	c.unread = c.buf[:copy(c.buf, c.unread)]
}

// received keeps the reservation until end.
func (r *reservation) received() {
	if r.receiving != nil {
		r.receiving.Stop()
	}
}

func (r *reservation) end() {
	if r.release != nil {
		r.release()
		*r = reservation{}
	}
}
