package session

import (
	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// headMax bounds a request head, and what a connection may hold undecoded.
const headMax = 16 << 10

// readsPerTurn bounds how long one talkative client holds the loop.
const readsPerTurn = 4

// input turns what sockets bring into requests, messages and goodbyes.
type input struct {
	*records
	out        *output
	handshakes *handshakes
	commands   *commands
	answers    *answers
	buf        []byte
	again      []uint32 // slots with input left
}

// readOn goes on with the clients that had more to say than a turn takes.
func (in *input) readOn() {
	again := in.again
	in.again = in.again[len(in.again):]
	for _, slot := range again {
		if c := &in.conns[slot]; c.is(flagReadMore) {
			c.clear(flagReadMore)
			in.readable(slot, true)
		}
	}
}

// readable reads what a socket has. It reads on until the socket is empty, for
// the readiness is told only once; a short read says that it is, unless the
// end of the stream may be behind it.
func (in *input) readable(slot uint32, end bool) {
	c := &in.conns[slot]
	for range readsPerTurn {
		n, err := in.Loop.Budget().Read(int(c.fd), in.buf)
		switch {
		case err == unix.EAGAIN || err == unix.EINTR:
			return
		case n <= 0 && in.tls.Hangup(slot):
			return
		case err != nil:
			in.out.end(slot, abort, lossOf(c, err), err.Error())
			return
		case n == 0:
			in.out.end(slot, abort, lossOf(c, nil), "")
			return
		}
		in.totals.BytesIn += uint64(n)
		in.lastSeen[slot] = in.nowMS
		in.touched(slot)
		c.beats = 0
		if c.state == StateClosing && !in.goodbyeLeft(slot, c, n) {
			return
		}
		gen := c.gen
		in.taken(slot, c, in.buf[:n])
		if c.gen != gen || c.state == StateFree || c.is(flagDead) || n < len(in.buf) && !end {
			return
		}
	}
	// Once only: a client that talks on is told of by the poller too, and each
	// further entry would come again every turn.
	if !c.is(flagReadMore) {
		c.set(flagReadMore)
		in.again = append(in.again, slot)
	}
}

// closingReadMax is what a client may still send after our goodbye. More than
// was under way is a client that does not listen: it is cut off.
const closingReadMax = 256 << 10

// goodbyeLeft counts what a closing connection still sends.
func (in *input) goodbyeLeft(slot uint32, c *Conn, n int) bool {
	c.msgLen += uint32(n) // no message is collected any more
	if c.msgLen > closingReadMax {
		in.out.end(slot, abort, c.why, "")
		return false
	}
	return true
}

// lossOf is why a connection ends whose socket has ended.
func lossOf(c *Conn, err error) push.CloseReason {
	switch {
	case c.unfinished() && c.is(flagKeep):
		return push.ClosePollDone
	case err == unix.ETIMEDOUT:
		return push.CloseHeartbeat // the kernel has watched for us, see watchSilence
	}
	return push.CloseGone
}

// taken takes bytes as they came from the socket. TLS sits between here and
// plaintext, and between output and the socket: codecs and queues see plaintext
// only.
func (in *input) taken(slot uint32, c *Conn, b []byte) {
	if c.state != StateProxy && in.tls.Has(slot) {
		in.tls.Take(slot, b)
		return
	}
	in.plaintext(slot, c, b)
}

// decrypted goes on with what TLS has made of input; false when the connection
// wants no more.
func (t *Table) decrypted(slot uint32, b []byte) bool {
	t.nowMS = reactor.MS(t.Loop.Now()) // the end of a handshake is no event of the socket
	c := &t.conns[slot]
	t.in.plaintext(slot, c, b)
	return c.state != StateFree && !c.is(flagDead)
}

// tlsEnded ends a connection with which TLS cannot go on, or whose client has
// said that nothing follows.
func (t *Table) tlsEnded(slot uint32, why push.CloseReason, detail string) {
	if why == push.CloseNone {
		why = lossOf(&t.conns[slot], nil)
	}
	t.out.end(slot, abort, why, detail)
}

// plaintext takes bytes as the codec is to see them.
func (in *input) plaintext(slot uint32, c *Conn, b []byte) {
	if c.in == 0 {
		in.keep(slot, c, in.consume(slot, c, b))
		return
	}
	// Join what waited with what came; the waiting part is small.
	joined := append(append(make([]byte, 0, int(c.inLen)+len(b)), in.buffers.Bytes(c.in, int(c.inLen))...), b...)
	in.free(&c.in)
	c.inLen = 0
	in.keep(slot, c, in.consume(slot, c, joined))
}

// keep holds the bytes that could not be decoded yet.
func (in *input) keep(slot uint32, c *Conn, rest []byte) {
	if len(rest) == 0 || c.state == StateFree || c.is(flagDead) {
		return
	}
	if c.state == StateClosing && len(rest) >= ws.ControlMax {
		return // no part of a Close frame
	}
	if len(rest) > headMax {
		in.out.end(slot, graceful, push.CloseOversize, "")
		return
	}
	r, ok := in.hold(slot, len(rest))
	if !ok {
		return
	}
	copy(in.buffers.Bytes(r, len(rest)), rest)
	c.in, c.inLen = r, uint16(len(rest))
}

// hold takes a buffer of the loop's share of conns.buffer_bytes_max; when that
// is used up the connection that asks is closed.
func (in *input) hold(slot uint32, n int) (slab.Ref, bool) {
	if in.buffers.Used() < in.Knobs.BuffersMax.Get()/int64(max(1, in.Loop.Loops)) {
		if r, ok := in.buffers.Alloc(n); ok {
			return r, true
		}
	}
	in.out.end(slot, abort, push.CloseMemory, "conns.buffer_bytes_max is used up")
	return 0, false
}

// consume decodes as much as it can and returns the rest.
func (in *input) consume(slot uint32, c *Conn, b []byte) []byte {
	for len(b) > 0 {
		n := 0
		switch {
		case c.state == StateProxy:
			if n = in.handshakes.proxied(slot, b); n > 0 && in.tls.Has(slot) {
				if b = b[n:]; len(b) > 0 {
					in.tls.Take(slot, b)
				}
				return nil
			}
		case c.state == StateHandshake:
			n = in.handshakes.request(slot, b)
			if n == 0 && len(b) >= headMax && c.state == StateHandshake {
				in.handshakes.reject(slot, push.CloseBadRequest, headTooLarge, nil)
			}
		case c.state == StateOpen && c.protocol().Duplex:
			n = in.frame(slot, c, b)
		case c.state == StateOpen && c.protocol().Polled:
			return b // the next request waits until this poll is answered
		case c.state == StateClosing && c.protocol().Duplex && !c.is(flagDead):
			return in.awaitClose(slot, c, b)
		default:
			return nil // nothing that such a client sends means anything
		}
		if n == 0 {
			return b
		}
		b = b[n:]
	}
	return nil
}

// frame decodes one piece of a WebSocket stream; n is 0 when it needs more
// bytes or the connection is ending.
func (in *input) frame(slot uint32, c *Conn, b []byte) (n int) {
	limit := uint32(in.Knobs.ReadBytesMax.Get())
	ev, payload, n, err := c.ws.Next(b, limit)
	if err != nil {
		in.out.end(slot, graceful, err.Reason, err.Text)
		return 0
	}
	switch ev {
	case ws.Data:
		if !in.collect(slot, c, payload) {
			return 0
		}
	case ws.End:
		if !in.message(slot, c, payload) {
			return 0
		}
	case ws.Ping:
		if !in.allowed(slot, c) {
			return 0
		}
		in.out.control(slot, c, ws.AppendPong(in.scratch[:0], payload))
	case ws.Pong:
		in.answers.answered(c)
	case ws.Close:
		in.answerClose(slot, c, payload)
		return 0
	}
	return n
}

// collect appends a piece of a client message.
func (in *input) collect(slot uint32, c *Conn, piece []byte) bool {
	if len(piece) == 0 {
		return true
	}
	need := int(c.msgLen) + len(piece)
	if c.msg == 0 || in.buffers.Size(c.msg) < need {
		r, ok := in.hold(slot, max(need, 256))
		if !ok {
			return false
		}
		copy(in.buffers.Bytes(r, need), in.pending(c))
		in.free(&c.msg)
		c.msg = r
	}
	copy(in.buffers.Bytes(c.msg, need)[c.msgLen:], piece)
	c.msgLen = uint32(need)
	return true
}

func (in *input) pending(c *Conn) []byte {
	if c.msg == 0 {
		return nil
	}
	return in.buffers.Bytes(c.msg, int(c.msgLen))
}

// message handles a whole client message whose last part is last.
func (in *input) message(slot uint32, c *Conn, last []byte) bool {
	if !in.allowed(slot, c) {
		return false
	}
	if c.msg != 0 {
		if !in.collect(slot, c, last) {
			return false
		}
		last = in.pending(c)
	}
	c.received++
	in.totals.Received++
	in.commands.obey(slot, c, last)
	in.free(&c.msg)
	c.msgLen = 0
	return c.state == StateOpen
}

// allowed takes one from the connection's read allowance.
func (in *input) allowed(slot uint32, c *Conn) bool {
	rate := in.Knobs.ReadRate.Get()
	if rate == 0 {
		return true
	}
	c.readLeft = uint16(min(int64(c.readLeft), rate)) // the knob may have been turned down
	if c.readLeft == 0 {
		more := int64(in.nowMS-c.readAt) * rate / 1000
		if more == 0 {
			in.out.end(slot, graceful, push.CloseReadRate, "")
			return false
		}
		c.readLeft = uint16(min(more, rate))
		c.readAt = in.nowMS
	}
	c.readLeft--
	return true
}

// awaitClose skips what a WebSocket client still sends until its Close frame.
func (in *input) awaitClose(slot uint32, c *Conn, b []byte) []byte {
	for len(b) > 0 {
		ev, _, n, err := c.ws.Next(b, uint32(in.Knobs.ReadBytesMax.Get()))
		if err != nil {
			return nil
		}
		if ev == ws.Close {
			if c.is(flagClosed) && c.ctlLen == 0 {
				in.out.end(slot, abort, c.why, "")
			}
			return nil
		}
		if n == 0 {
			return b // a frame in pieces
		}
		b = b[n:]
	}
	return nil
}

// answerClose echoes the client's Close frame and ends the connection.
func (in *input) answerClose(slot uint32, c *Conn, payload []byte) {
	in.out.control(slot, c, appendCloseEcho(in.scratch[:0], payload))
	in.out.end(slot, answered, push.CloseClient, "")
}

// appendCloseEcho answers a client's Close frame with the code it gave.
func appendCloseEcho(dst, payload []byte) []byte {
	if len(payload) < 2 {
		return ws.AppendCloseCode(dst, 1000)
	}
	return ws.AppendCloseCode(dst, ws.CloseCode(payload))
}
