// Package wstest holds the conformance scenarios for a WebSocket server as
// data, in the groups of the public protocol test suite: 1 framing, 2 pings, 3
// reserved bits, 4 opcodes, 5 fragmentation, 6 UTF-8, 7 closing, 10 automatic
// fragmentation. They run against an echo over the codec and against a live
// gateway; what an accepted message is answered with is the caller's to say.
// Only tests import it.
package wstest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"
)

// Opcodes of RFC 6455 section 5.2.
const (
	Continuation byte = 0x0
	Text         byte = 0x1
	Binary       byte = 0x2
	CloseOp      byte = 0x8
	PingOp       byte = 0x9
	PongOp       byte = 0xA
)

// Scenario is one conversation. The client sends everything, then the server
// must have answered exactly Want, in order. If Want ends in a Close, the
// server closes the connection after it; else it is still open.
type Scenario struct {
	Group string // of the public suite, for example "6"
	Name  string
	Send  [][]byte // a frame or a part of one each, already masked
	Want  []Want
}

// Want is one answer of the server.
type Want struct {
	Kind    Kind
	Op      byte     // of a message: Text or Binary
	Payload []byte   // of a message or pong
	Codes   []uint16 // of a close: any of them; 0 stands for no code
}

// Kind is what the server must have understood.
type Kind uint8

// The kinds.
const (
	Message Kind = iota // it accepted a message
	Pong                // it answers a ping with the same payload
	Close               // it closes
)

// Closes says whether the server must close the connection.
func (s Scenario) Closes() bool {
	return len(s.Want) > 0 && s.Want[len(s.Want)-1].Kind == Close
}

// The codes a server may close with: for a violation, for text that is not
// UTF-8.
var (
	violation = Want{Kind: Close, Codes: []uint16{1002}}
	notUTF8   = Want{Kind: Close, Codes: []uint16{1007}}
)

// goodbye is the answer to a client's Close: its own code, or 1000.
func goodbye(code uint16) Want { return Want{Kind: Close, Codes: []uint16{code, 1000}} }

func text(payload string) Want   { return Want{Kind: Message, Op: Text, Payload: []byte(payload)} }
func binMsg(payload string) Want { return Want{Kind: Message, Op: Binary, Payload: []byte(payload)} }
func pong(payload string) Want   { return Want{Kind: Pong, Payload: []byte(payload)} }

// Frame is one whole client frame, masked. rsv is the three reserved bits.
func Frame(fin bool, rsv, op byte, payload string) []byte {
	b := []byte{rsv<<4 | op, 0x80}
	if fin {
		b[0] |= 0x80
	}
	switch n := len(payload); {
	case n <= 125:
		b[1] |= byte(n)
	case n <= 0xffff:
		b[1] |= 126
		b = binary.BigEndian.AppendUint16(b, uint16(n))
	default:
		b[1] |= 127
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	}
	key := [4]byte{0x37, 0xfa, 0x21, 0x3d + byte(len(payload))}
	b = append(b, key[:]...)
	for i := range len(payload) {
		b = append(b, payload[i]^key[i%4])
	}
	return b
}

// whole is a final frame, part one that is to be continued.
func whole(op byte, payload string) []byte { return Frame(true, 0, op, payload) }
func part(op byte, payload string) []byte  { return Frame(false, 0, op, payload) }

// truncated is a frame of which the last cut bytes have not arrived.
func truncated(frame []byte, cut int) []byte { return frame[:len(frame)-cut] }

// closing is a Close frame with a code and a reason.
func closing(code uint16, reason string) []byte {
	return whole(CloseOp, string(binary.BigEndian.AppendUint16(nil, code))+reason)
}

// Mode is how a scenario's bytes are cut into writes.
type Mode int

// The modes. A server must answer alike in all.
const (
	Whole  Mode = iota // all in one write
	Frames             // a write per frame
	Bytes              // a write per byte
	Chop               // writes of ChopBytes
)

// ChopBytes is the odd size by which the public suite cuts.
const ChopBytes = 997

func (m Mode) String() string { return [...]string{"whole", "frames", "bytes", "chop"}[m] }

// bytesMax is the size above which a scenario is not sent byte by byte.
const bytesMax = 4096

// Modes are the ways in which the scenario is worth sending.
func (s Scenario) Modes() []Mode {
	n := len(slices.Concat(s.Send...))
	modes := []Mode{Whole, Frames}
	if n <= bytesMax {
		modes = append(modes, Bytes)
	}
	if n > ChopBytes {
		modes = append(modes, Chop)
	}
	return modes
}

func (s Scenario) writes(m Mode) [][]byte {
	if m == Frames {
		return s.Send
	}
	all := slices.Concat(s.Send...)
	size := map[Mode]int{Whole: max(len(all), 1), Bytes: 1, Chop: ChopBytes}[m]
	return slices.Collect(slices.Chunk(all, size))
}

// Reply is one frame from the server.
type Reply struct {
	Op      byte
	Payload []byte
}

// Accepted judges the server's answer to a message that it must accept.
type Accepted func(want Want, got Reply) error

// Echo is the Accepted of a server that sends every message back.
func Echo(want Want, got Reply) error {
	if got.Op != want.Op || !bytes.Equal(got.Payload, want.Payload) {
		return fmt.Errorf("wrong echo: got opcode %d with payload %.60q, expected opcode %d with payload %.60q", got.Op, got.Payload, want.Op, want.Payload)
	}
	return nil
}

// deadline bounds one scenario on a connection that can have one.
const deadline = 10 * time.Second

// lastPing proves at the end of a scenario that the connection is still open
// and that nothing else was on its way.
const lastPing = "wstest: still there?"

// Run plays one scenario on a new connection from open, whose handshake is
// done and from which everything the server sends by itself has been read.
func Run(t *testing.T, s Scenario, m Mode, open func(t *testing.T) io.ReadWriteCloser, accepted Accepted) {
	t.Helper()
	conn := open(t)
	defer conn.Close()
	if c, ok := conn.(interface{ SetDeadline(time.Time) error }); ok {
		if err := c.SetDeadline(time.Now().Add(deadline)); err != nil {
			t.Fatal(err)
		}
	}
	writes, wants := s.writes(m), s.Want
	if !s.Closes() {
		writes = append(slices.Clone(writes), whole(PingOp, lastPing))
		wants = append(slices.Clone(wants), pong(lastPing))
	}
	sent := make(chan error, 1) // ended by the last write, or by conn.Close
	go func() { sent <- send(conn, writes) }()
	for i, want := range wants {
		got, err := ReadFrame(conn)
		if err == nil {
			err = check(want, got, accepted)
		}
		if err != nil {
			t.Fatalf("answer %d of %d: %v", i+1, len(wants), err)
		}
	}
	if s.Closes() {
		if got, err := ReadFrame(conn); err == nil {
			t.Fatalf("after the close: opcode %d %.60q, want the end of the connection", got.Op, got.Payload)
		}
		return // a server that has closed need not read the rest
	}
	if err := <-sent; err != nil {
		t.Fatalf("write: %v", err)
	}
}

func send(w io.Writer, writes [][]byte) error {
	for _, b := range writes {
		if _, err := w.Write(slices.Clone(b)); err != nil {
			return err
		}
	}
	return nil
}

func check(want Want, got Reply, accepted Accepted) error {
	switch want.Kind {
	case Message:
		if got.Op == CloseOp || got.Op == PongOp {
			return fmt.Errorf("got opcode %d with payload %.60q, expected a response to the message", got.Op, got.Payload)
		}
		return accepted(want, got)
	case Pong:
		if got.Op != PongOp || !bytes.Equal(got.Payload, want.Payload) {
			return fmt.Errorf("got opcode %d with payload %.60q, expected a pong with payload %.60q", got.Op, got.Payload, want.Payload)
		}
		return nil
	}
	code := uint16(0)
	if len(got.Payload) >= 2 {
		code = binary.BigEndian.Uint16(got.Payload)
	}
	if got.Op != CloseOp || !slices.Contains(want.Codes, code) {
		return fmt.Errorf("got opcode %d with payload %.60q, expected a close frame with one of the codes %v", got.Op, got.Payload, want.Codes)
	}
	return nil
}

// ReadFrame reads one frame from a server and holds it to what this protocol
// sends: whole, not masked, no reserved bits, the shortest length.
func ReadFrame(r io.Reader) (Reply, error) {
	var head, long [8]byte
	if _, err := io.ReadFull(r, head[:2]); err != nil {
		return Reply{}, err
	}
	if head[0]&0xf0 != 0x80 || head[1]&0x80 != 0 {
		return Reply{}, fmt.Errorf("invalid frame header % x: FIN must be set, and the reserved and mask bits must be clear", head[:2])
	}
	size, extra, least := uint64(head[1]), 0, uint64(0)
	switch size {
	case 126:
		extra, least = 2, 126
	case 127:
		extra, least = 8, 1<<16
	}
	if extra > 0 {
		if _, err := io.ReadFull(r, long[8-extra:]); err != nil {
			return Reply{}, err
		}
		size = binary.BigEndian.Uint64(long[:])
	}
	if size < least {
		return Reply{}, errors.New("frame length is not in its shortest form")
	}
	payload := make([]byte, size)
	_, err := io.ReadFull(r, payload)
	return Reply{Op: head[0] & 0x0f, Payload: payload}, err
}
