package httpconn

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
