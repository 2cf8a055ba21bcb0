// Package input reads the sockets of a loop, and executes the commands of clients.
package input

import (
	"math"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/handshake"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/heartbeat"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/instrument"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/members"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/position"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/relay"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/rooms"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/meter/stall"
)

// readsPerTurn bounds how long one talkative client holds the loop.
const readsPerTurn = 4

// Reader turns what sockets bring into requests, messages and goodbyes.
type Reader struct {
	conns      *conn.Records
	node       *conn.Core
	loop       *reactor.Loop
	out        *output.Writer
	handshakes *handshake.Handshakes
	relay      *relay.Requests
	commands   *commands
	heartbeat  *heartbeat.Heartbeat
	states     []state // by slot
	buf        []byte
	inflater   ws.Inflater
	again      []uint32 // slots with input left
	ending     bool     // the end of the stream may follow the bytes that are being decoded
}

// New returns the input of a loop.
func New(r *conn.Records, shared *conn.Shared, out *output.Writer, handshakes *handshake.Handshakes, set *members.Set, features *rooms.Set,
	positions *position.Tracker, beat *heartbeat.Heartbeat, requests *relay.Requests, instruments instrument.Set) *Reader {
	handler := &commands{
		conns: r, node: r.Node(), loop: r.Loop, dialect: shared.Access.Dialect, access: &shared.Access, uplink: shared.Uplink,
		out: out, members: set, rooms: features, positions: positions, trace: instruments.Trace, tee: instruments.Tee,
		logins:    members.NewLogins(set, out, instruments),
		responses: newResponses(r, shared.Store.Inbox, out, positions.Stored().Acks()),
	}
	return &Reader{
		conns: r, node: r.Node(), loop: r.Loop,
		out: out, handshakes: handshakes, relay: requests, heartbeat: beat, commands: handler,
		states: conn.NewColumn[state](r),
		buf:    make([]byte, 64<<10),
	}
}

// Busy reports whether a client has input left for the next turn.
func (in *Reader) Busy() bool { return len(in.again) > 0 }

// ReadOn goes on with the clients that had more to say than a turn takes.
func (in *Reader) ReadOn() {
	again := in.again
	in.again = in.again[len(in.again):]
	for _, slot := range again {
		if c := in.conns.Conn(slot); c.Is(conn.FlagReadMore) {
			c.Clear(conn.FlagReadMore)
			in.Readable(slot, true)
		}
	}
}

// Readable reads what a socket has. It reads on until the socket is empty, for
// the readiness is told only once; a short read says that it is, unless the
// end of the stream may be behind it.
func (in *Reader) Readable(slot uint32, end bool) {
	c := in.conns.Conn(slot)
	if in.relay.MayReceive(c) && stall.Stale(c.FD()) {
		in.out.End(slot, output.Abort, push.CloseHandshakeTimeout, "the request has waited too long while the node was stalled")
		return
	}
	for range readsPerTurn {
		buf := in.buf[:in.conns.TLSConns.ReadLimit(slot, len(in.buf))]
		if len(buf) == 0 || c.Is(conn.FlagRelayed) && in.relay.Throttle(slot) {
			return
		}
		n, err := in.loop.Budget().Recv(c.FD(), buf)
		switch {
		case err == unix.EAGAIN || err == unix.EINTR:
			return
		case n <= 0 && in.conns.TLSConns.Hangup(slot):
			return
		case err != nil:
			in.out.End(slot, output.Abort, LossOf(c, err), err.Error())
			return
		case n == 0:
			in.out.End(slot, output.Abort, LossOf(c, nil), "")
			return
		}
		if !c.Is(conn.FlagListenerCheck) {
			in.conns.Totals.BytesIn += uint64(n)
		}
		in.heartbeat.Received(slot)
		in.conns.Touched(slot)
		if c.State() == conn.StateClosing && !in.goodbyeLeft(slot, c, n) {
			return
		}
		gen := c.Gen()
		in.ending = end
		in.taken(slot, c, buf[:n])
		in.ending = false
		if c.Gen() != gen || c.State() == conn.StateFree || c.Is(conn.FlagDead) || n < len(buf) && !end {
			return
		}
	}
	// Once only: a client that talks on is told of by the poller too, and each
	// further entry would come again every turn.
	if !c.Is(conn.FlagReadMore) {
		c.Set(conn.FlagReadMore)
		in.again = append(in.again, slot)
	}
}

// closingReadMax is what a client may still send after our goodbye. More than
// was under way is a client that does not listen: it is cut off.
const closingReadMax = 256 << 10

// goodbyeLeft counts what a closing connection still sends.
func (in *Reader) goodbyeLeft(slot uint32, c *conn.Conn, n int) bool {
	s := &in.states[slot]
	in.dropMessage(slot)
	s.messageLen += uint32(n) // no message is collected any more
	if s.messageLen > closingReadMax {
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
	if c.State() != conn.StateProxy && in.conns.TLSConns.Has(slot) {
		in.conns.TLSConns.Take(slot, b)
		return
	}
	in.Plaintext(slot, c, b)
}

// Plaintext takes bytes as the codec is to see them.
func (in *Reader) Plaintext(slot uint32, c *conn.Conn, b []byte) {
	s := &in.states[slot]
	if s.rest == 0 {
		in.keep(slot, c, in.consume(slot, c, b))
		return
	}
	// Join what waited with what came; the waiting part is small.
	joined := append(append(make([]byte, 0, int(s.restLen)+len(b)), in.conns.Buffers.Bytes(s.rest, int(s.restLen))...), b...)
	in.conns.Free(&s.rest)
	s.restLen = 0
	in.keep(slot, c, in.consume(slot, c, joined))
}

// keep holds the bytes that could not be decoded yet.
func (in *Reader) keep(slot uint32, c *conn.Conn, rest []byte) {
	s := &in.states[slot]
	if len(rest) == 0 || c.State() == conn.StateFree || c.Is(conn.FlagDead) {
		return
	}
	if c.State() == conn.StateClosing && len(rest) >= ws.ControlMax {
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
	copy(in.conns.Buffers.Bytes(r, len(rest)), rest)
	s.rest = r
	s.restLen = uint16(len(rest))
}

// hold takes a buffer of the loop's share of conns.buffer_bytes_max; when that
// is used up the connection that asks is closed.
func (in *Reader) hold(slot uint32, n int) (slab.Ref, bool) {
	if in.conns.Buffers.Used() < in.buffersMax() {
		if r, ok := in.conns.Buffers.Alloc(n); ok {
			return r, true
		}
	}
	in.out.End(slot, output.Abort, push.CloseMemory, "the limit conns.buffer_bytes_max was reached")
	return 0, false
}

// buffersMax is the loop's share of conns.buffer_bytes_max.
func (in *Reader) buffersMax() int64 {
	return in.node.Knobs.BuffersMax.Get() / int64(max(1, in.loop.Loops))
}

// consume decodes as much as it can and returns the rest.
func (in *Reader) consume(slot uint32, c *conn.Conn, b []byte) []byte {
	for len(b) > 0 {
		n := 0
		switch {
		case c.State() == conn.StateProxy:
			n = in.handshakes.Proxied(slot, b)
			if n > 0 && in.conns.TLSConns.Has(slot) {
				b = b[n:]
				if len(b) > 0 {
					in.conns.TLSConns.Take(slot, b)
				}
				return nil
			}
		case c.Is(conn.FlagRelayed):
			in.relay.Feed(slot, b)
			return nil
		case c.State() == conn.StateHandshake:
			b, n = in.request(slot, c, b)
		case c.State() == conn.StateOpen && c.Protocol().Duplex:
			n = in.frame(slot, c, b)
			if c.State() != conn.StateOpen {
				in.dropMessage(slot)
			}
		case c.State() == conn.StateOpen && c.Protocol().Polled:
			return b // the next request waits until this poll is answered
		case c.State() == conn.StateClosing && c.Protocol().Duplex && !c.Is(conn.FlagDead):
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
	s := &in.states[slot]
	limit := uint32(in.node.Knobs.ReadBytesMax.Get())
	ev, payload, n, err := s.decoder.Next(b, limit)
	if err != nil {
		in.out.End(slot, output.Graceful, err.Reason, err.Text)
		return 0
	}
	switch ev {
	case ws.Data:
		if !in.collect(slot, payload) {
			return 0
		}
	case ws.End:
		if !in.message(slot, c, payload) {
			return 0
		}
	case ws.Ping:
		if !in.allowed(slot) {
			return 0
		}
		in.out.Control(slot, c, ws.AppendPong(in.conns.Scratch(), payload))
	case ws.Pong:
		in.heartbeat.Answered(slot)
	case ws.Close:
		in.answerClose(slot, c, payload)
		return 0
	}
	return n
}

// collect appends a piece of a client message.
func (in *Reader) collect(slot uint32, piece []byte) bool {
	s := &in.states[slot]
	if len(piece) == 0 {
		return true
	}
	need := int(s.messageLen) + len(piece)
	if s.message == 0 || in.conns.Buffers.Size(s.message) < need {
		r, ok := in.hold(slot, max(need, 256))
		if !ok {
			return false
		}
		copy(in.conns.Buffers.Bytes(r, need), in.pending(slot))
		in.conns.Free(&s.message)
		s.message = r
	}
	copy(in.conns.Buffers.Bytes(s.message, need)[s.messageLen:], piece)
	s.messageLen = uint32(need)
	return true
}

func (in *Reader) pending(slot uint32) []byte {
	s := &in.states[slot]
	if s.message == 0 {
		return nil
	}
	return in.conns.Buffers.Bytes(s.message, int(s.messageLen))
}

// message handles a whole client message whose last part is last.
func (in *Reader) message(slot uint32, c *conn.Conn, last []byte) bool {
	s := &in.states[slot]
	if !in.allowed(slot) {
		return false
	}
	if s.message != 0 {
		if !in.collect(slot, last) {
			return false
		}
		last = in.pending(slot)
	}
	if s.decoder.Compressed() {
		var err *ws.Error
		last, err = in.inflater.Inflate(last, in.node.Knobs.ReadBytesMax.Get(), s.decoder.Binary())
		if err != nil {
			in.out.End(slot, output.Graceful, err.Reason, err.Text)
			return false
		}
	}
	s.received++
	in.conns.Totals.Received++
	memberships := in.commands.members.Memberships()
	if c.Queue.Dialect && !s.decoder.Binary() {
		in.commands.handleDialect(slot, c, last)
	} else {
		in.commands.handle(slot, c, last, s.decoder.Binary())
	}
	// Clients send all their subscriptions at once. conn.groups_max limits those, and leaving a group is not free.
	if in.commands.members.Memberships() > memberships && s.allowance < math.MaxUint16 {
		s.allowance++
	}
	in.dropMessage(slot)
	return c.State() == conn.StateOpen
}

// allowed takes one from the connection's read allowance.
func (in *Reader) allowed(slot uint32) bool {
	s := &in.states[slot]
	rate := in.node.Knobs.ReadRate.Get()
	if rate == 0 {
		return true
	}
	if int64(s.allowance) > rate { // the knob may have been turned down
		s.allowance = uint16(min(int64(s.allowance), in.burstMax(slot, rate)))
	}
	if s.allowance == 0 {
		more := int64(in.conns.NowMS-s.refilledAt) * rate / 1000
		if more == 0 {
			in.out.End(slot, output.Graceful, push.CloseReadRate, "")
			return false
		}
		s.allowance = uint16(min(more, in.burstMax(slot, rate)))
		s.refilledAt = in.conns.NowMS
	}
	s.allowance--
	return true
}

// burstMax is the largest allowance. It lets a page leave all its groups at once.
func (in *Reader) burstMax(slot uint32, rate int64) int64 {
	return min(rate+int64(in.commands.members.LimitedGroups(slot, in.conns.Conn(slot))), math.MaxUint16)
}

// awaitClose skips what a WebSocket client still sends until its Close frame.
func (in *Reader) awaitClose(slot uint32, c *conn.Conn, b []byte) []byte {
	s := &in.states[slot]
	for len(b) > 0 {
		ev, _, n, err := s.decoder.Next(b, uint32(in.node.Knobs.ReadBytesMax.Get()))
		if err != nil {
			return nil
		}
		if ev == ws.Close {
			if c.Is(conn.FlagClosed) && !in.out.HasControl(slot) {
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
	in.out.Control(slot, c, appendCloseEcho(in.conns.Scratch(), payload))
	in.out.End(slot, output.Answered, push.CloseClient, "")
}

// appendCloseEcho answers a client's Close frame with the code it gave.
func appendCloseEcho(dst, payload []byte) []byte {
	if len(payload) < 2 {
		return ws.AppendCloseCode(dst, 1000)
	}
	return ws.AppendCloseCode(dst, ws.CloseCode(payload))
}
