package httpconn

// largeIdleMax is the number of connections that may keep a grown buffer between requests, or grow it to read
// ahead. Thousands of publishers would otherwise each hold the memory of their largest request or pipeline.
const largeIdleMax = 128

// trimBuffer is called between requests, when nothing refers to the buffer.
func (c *conn) trimBuffer() {
	if len(c.buf) > bufferMin && !c.mayKeepLarge() {
		c.buf = make([]byte, bufferMin)
		c.unread = c.buf[:0]
	}
}

// mayKeepLarge reports whether the connection has one of the largeIdleMax places, and takes a free place if it has none.
func (c *conn) mayKeepLarge() bool {
	if !c.keepsLarge {
		c.keepsLarge = true
		if c.server.largeIdle.Add(1) > largeIdleMax {
			c.releaseLarge()
		}
	}
	return c.keepsLarge
}

// releaseLarge lets another connection keep its grown buffer.
func (c *conn) releaseLarge() {
	if c.keepsLarge {
		c.keepsLarge = false
		c.server.largeIdle.Add(-1)
	}
}
