// Package input reads the sockets of a loop, and executes the commands of clients.
package input

import (
	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/handshake"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/heartbeat"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// readsPerTurn bounds how long one talkative client holds the loop.
const readsPerTurn = 4

// Reader turns what sockets bring into requests, messages and goodbyes.
type Reader struct {
	*conn.Records
	out        *output.Writer
	handshakes *handshake.Handshakes
	commands   *Commands
	answers    *heartbeat.Answers
	buf        []byte
	inflater   ws.Inflater
	Again      []uint32 // slots with input left
}

// New returns the input of a loop.
func New(r *conn.Records, out *output.Writer, requests *handshake.Handshakes, handler *Commands, pings *heartbeat.Answers) *Reader {
	return &Reader{Records: r, out: out, handshakes: requests, commands: handler, answers: pings, buf: make([]byte, 64<<10)}
}

// Busy reports whether a client has input left for the next turn.
func (in *Reader) Busy() bool { return len(in.Again) > 0 }

// ReadOn goes on with the clients that had more to say than a turn takes.
func (in *Reader) ReadOn() {
	again := in.Again
	in.Again = in.Again[len(in.Again):]
	for _, slot := range again {
		if c := &in.Conns[slot]; c.Is(conn.FlagReadMore) {
			c.Clear(conn.FlagReadMore)
			in.Readable(slot, true)
		}
	}
}

// Readable reads what a socket has. It reads on until the socket is empty, for
// the readiness is told only once; a short read says that it is, unless the
// end of the stream may be behind it.
func (in *Reader) Readable(slot uint32, end bool) {
	c := &in.Conns[slot]
	for range readsPerTurn {
		n, err := in.Loop.Budget().Recv(int(c.FD), in.buf)
		switch {
		case err == unix.EAGAIN || err == unix.EINTR:
			return
		case n <= 0 && in.TLSConns.Hangup(slot):
			return
		case err != nil:
			in.out.End(slot, output.Abort, LossOf(c, err), err.Error())
			return
		case n == 0:
			in.out.End(slot, output.Abort, LossOf(c, nil), "")
			return
		}
		in.Totals.BytesIn += uint64(n)
		in.LastSeen[slot] = in.NowMS
		in.Touched(slot)
		c.Beats = 0
		if c.State == conn.StateClosing && !in.goodbyeLeft(slot, c, n) {
			return
		}
		gen := c.Gen
		in.taken(slot, c, in.buf[:n])
		if c.Gen != gen || c.State == conn.StateFree || c.Is(conn.FlagDead) || n < len(in.buf) && !end {
			return
		}
	}
	// Once only: a client that talks on is told of by the poller too, and each
	// further entry would come again every turn.
	if !c.Is(conn.FlagReadMore) {
		c.Set(conn.FlagReadMore)
		in.Again = append(in.Again, slot)
	}
}

// closingReadMax is what a client may still send after our goodbye. More than
// was under way is a client that does not listen: it is cut off.
const closingReadMax = 256 << 10

// goodbyeLeft counts what a closing connection still sends.
func (in *Reader) goodbyeLeft(slot uint32, c *conn.Conn, n int) bool {
	c.MsgLen += uint32(n) // no message is collected any more
	if c.MsgLen > closingReadMax {
		in.out.End(slot, output.Abort, c.Why, "")
		return false
	}
	return true
}

// LossOf is why a connection ends whose socket has ended.
func LossOf(c *conn.Conn, err error) push.CloseReason {
	switch {
	case c.Unfinished() && c.Is(conn.FlagKeep):
		return push.ClosePollDone
	case err == unix.ETIMEDOUT:
		return push.CloseHeartbeat // the kernel has watched for us, see watchSilence
	}
	return push.CloseGone
}

// taken takes bytes as they came from the socket. TLS sits between here and
// plaintext, and between output and the socket: codecs and queues see plaintext
// only.
func (in *Reader) taken(slot uint32, c *conn.Conn, b []byte) {
	if c.State != conn.StateProxy && in.TLSConns.Has(slot) {
		in.TLSConns.Take(slot, b)
		return
	}
	in.Plaintext(slot, c, b)
}

// Plaintext takes bytes as the codec is to see them.
func (in *Reader) Plaintext(slot uint32, c *conn.Conn, b []byte) {
	if c.In == 0 {
		in.keep(slot, c, in.consume(slot, c, b))
		return
	}
	// Join what waited with what came; the waiting part is small.
	joined := append(append(make([]byte, 0, int(c.InLen)+len(b)), in.Buffers.Bytes(c.In, int(c.InLen))...), b...)
	in.Free(&c.In)
	c.InLen = 0
	in.keep(slot, c, in.consume(slot, c, joined))
}

// keep holds the bytes that could not be decoded yet.
func (in *Reader) keep(slot uint32, c *conn.Conn, rest []byte) {
	if len(rest) == 0 || c.State == conn.StateFree || c.Is(conn.FlagDead) {
		return
	}
	if c.State == conn.StateClosing && len(rest) >= ws.ControlMax {
		return // no part of a Close frame
	}
	if len(rest) > handshake.HeadMax {
		in.out.End(slot, output.Graceful, push.CloseOversize, "")
		return
	}
	r, ok := in.hold(slot, len(rest))
	if !ok {
		return
	}
	copy(in.Buffers.Bytes(r, len(rest)), rest)
	c.In, c.InLen = r, uint16(len(rest))
}

// hold takes a buffer of the loop's share of conns.buffer_bytes_max; when that
// is used up the connection that asks is closed.
func (in *Reader) hold(slot uint32, n int) (slab.Ref, bool) {
	if in.Buffers.Used() < in.Knobs.BuffersMax.Get()/int64(max(1, in.Loop.Loops)) {
		if r, ok := in.Buffers.Alloc(n); ok {
			return r, true
		}
	}
	in.out.End(slot, output.Abort, push.CloseMemory, "the limit conns.buffer_bytes_max was reached")
	return 0, false
}

// consume decodes as much as it can and returns the rest.
func (in *Reader) consume(slot uint32, c *conn.Conn, b []byte) []byte {
	for len(b) > 0 {
		n := 0
		switch {
		case c.State == conn.StateProxy:
			if n = in.handshakes.Proxied(slot, b); n > 0 && in.TLSConns.Has(slot) {
				if b = b[n:]; len(b) > 0 {
					in.TLSConns.Take(slot, b)
				}
				return nil
			}
		case c.State == conn.StateHandshake:
			n = in.handshakes.Request(slot, b)
			if n == 0 && len(b) >= handshake.HeadMax && c.State == conn.StateHandshake {
				in.handshakes.Reject(slot, push.CloseBadRequest, handshake.HeadTooLarge, nil)
			}
		case c.State == conn.StateOpen && c.Protocol().Duplex:
			n = in.frame(slot, c, b)
		case c.State == conn.StateOpen && c.Protocol().Polled:
			return b // the next request waits until this poll is answered
		case c.State == conn.StateClosing && c.Protocol().Duplex && !c.Is(conn.FlagDead):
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
func (in *Reader) frame(slot uint32, c *conn.Conn, b []byte) (n int) {
	limit := uint32(in.Knobs.ReadBytesMax.Get())
	ev, payload, n, err := c.WS.Next(b, limit)
	if err != nil {
		in.out.End(slot, output.Graceful, err.Reason, err.Text)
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
		if !in.Allowed(slot, c) {
			return 0
		}
		in.out.Control(slot, c, ws.AppendPong(in.Scratch[:0], payload))
	case ws.Pong:
		in.answers.Answered(c)
	case ws.Close:
		in.answerClose(slot, c, payload)
		return 0
	}
	return n
}

// collect appends a piece of a client message.
func (in *Reader) collect(slot uint32, c *conn.Conn, piece []byte) bool {
	if len(piece) == 0 {
		return true
	}
	need := int(c.MsgLen) + len(piece)
	if c.Msg == 0 || in.Buffers.Size(c.Msg) < need {
		r, ok := in.hold(slot, max(need, 256))
		if !ok {
			return false
		}
		copy(in.Buffers.Bytes(r, need), in.pending(c))
		in.Free(&c.Msg)
		c.Msg = r
	}
	copy(in.Buffers.Bytes(c.Msg, need)[c.MsgLen:], piece)
	c.MsgLen = uint32(need)
	return true
}

func (in *Reader) pending(c *conn.Conn) []byte {
	if c.Msg == 0 {
		return nil
	}
	return in.Buffers.Bytes(c.Msg, int(c.MsgLen))
}

// message handles a whole client message whose last part is last.
func (in *Reader) message(slot uint32, c *conn.Conn, last []byte) bool {
	if !in.Allowed(slot, c) {
		return false
	}
	if c.Msg != 0 {
		if !in.collect(slot, c, last) {
			return false
		}
		last = in.pending(c)
	}
	if c.WS.Compressed() {
		var err *ws.Error
		if last, err = in.inflater.Inflate(last, in.Knobs.ReadBytesMax.Get(), c.WS.Binary()); err != nil {
			in.out.End(slot, output.Graceful, err.Reason, err.Text)
			return false
		}
	}
	c.Received++
	in.Totals.Received++
	if c.Queue.Dialect && !c.WS.Binary() {
		in.commands.obeyDialect(slot, c, last)
	} else {
		in.commands.obey(slot, c, last)
	}
	in.Free(&c.Msg)
	c.MsgLen = 0
	return c.State == conn.StateOpen
}

// Allowed takes one from the connection's read allowance.
func (in *Reader) Allowed(slot uint32, c *conn.Conn) bool {
	rate := in.Knobs.ReadRate.Get()
	if rate == 0 {
		return true
	}
	c.ReadLeft = uint16(min(int64(c.ReadLeft), rate)) // the knob may have been turned down
	if c.ReadLeft == 0 {
		more := int64(in.NowMS-c.ReadAt) * rate / 1000
		if more == 0 {
			in.out.End(slot, output.Graceful, push.CloseReadRate, "")
			return false
		}
		c.ReadLeft = uint16(min(more, rate))
		c.ReadAt = in.NowMS
	}
	c.ReadLeft--
	return true
}

// awaitClose skips what a WebSocket client still sends until its Close frame.
func (in *Reader) awaitClose(slot uint32, c *conn.Conn, b []byte) []byte {
	for len(b) > 0 {
		ev, _, n, err := c.WS.Next(b, uint32(in.Knobs.ReadBytesMax.Get()))
		if err != nil {
			return nil
		}
		if ev == ws.Close {
			if c.Is(conn.FlagClosed) && c.CtlLen == 0 {
				in.out.End(slot, output.Abort, c.Why, "")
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
func (in *Reader) answerClose(slot uint32, c *conn.Conn, payload []byte) {
	in.out.Control(slot, c, appendCloseEcho(in.Scratch[:0], payload))
	in.out.End(slot, output.Answered, push.CloseClient, "")
}

// appendCloseEcho answers a client's Close frame with the code it gave.
func appendCloseEcho(dst, payload []byte) []byte {
	if len(payload) < 2 {
		return ws.AppendCloseCode(dst, 1000)
	}
	return ws.AppendCloseCode(dst, ws.CloseCode(payload))
}
