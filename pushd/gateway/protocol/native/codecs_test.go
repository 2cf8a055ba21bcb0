package native_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/native"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/sse"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/stream"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws"
)

// decoder is a client's side of one transport. It reads a whole stream, from
// the response head to the end of the response, and fails the test on anything
// that its transport does not allow.
type decoder func(t *testing.T, stream []byte) []event

// TestCodecs proves that the transports carry one frame model: what any codec
// encodes, a plain client of that transport reads back as the same JSON objects in
// the same order.
func TestCodecs(t *testing.T) {
	t.Run("ws", func(t *testing.T) { suite(t, ws.Codec{}, readWS) })
	t.Run("sse", func(t *testing.T) { suite(t, sse.Codec{}, readSSE) })
	t.Run("stream", func(t *testing.T) { suite(t, stream.Codec{}, readLines) })
}

// suite runs every property against one codec.
func suite(t *testing.T, c wire.Codec, decode decoder) {
	t.Run("lengths", func(t *testing.T) { lengths(t, c, decode) })
	t.Run("random", func(t *testing.T) { random(t, c, decode) })
	t.Run("controls", func(t *testing.T) { controls(t, c, decode) })
	t.Run("closes", func(t *testing.T) { closes(t, c, decode) })
	t.Run("appends", func(t *testing.T) { appends(t, c) })
	t.Run("allocates nothing", func(t *testing.T) { allocations(t, c) })
}

// lengths walks the payload over every place where an encoding of its length
// grows: 125 and 65535 bytes on ws, powers of 16 in a chunk's size.
func lengths(t *testing.T, c wire.Codec, decode decoder) {
	s := newScript(c)
	for _, around := range []int{16, 125, 256, 4096, 65535, 1 << 20} {
		for size := max(around-60, 1); size <= around+3; size++ {
			if around > 100000 && size%16 != 0 {
				continue
			}
			s.data(&wire.Frame{Seq: uint32(size), Tail: tail(size)})
		}
	}
	s.check(t, decode)
}

// random mixes everything, several streams long.
func random(t *testing.T, c wire.Codec, decode decoder) {
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 1))
		s := newScript(c)
		for range 200 {
			switch r.IntN(8) {
			case 0:
				s.ping()
			case 1:
				s.control(native.Control(protocol.Dropped{From: r.Uint32(), To: r.Uint32(), Count: r.Uint32(), Reason: "overflow"}))
			default:
				s.data(randomFrame(r))
			}
		}
		s.check(t, decode)
	}
}

func randomFrame(r *rand.Rand) *wire.Frame {
	f := &wire.Frame{Seq: r.Uint32() >> r.IntN(32), Tail: tail(1 + r.IntN(1<<(1+r.IntN(12))))}
	if r.IntN(2) == 0 {
		f.Pos, f.Epoch, f.Stored = 1+r.Uint32N(1<<31)>>r.IntN(31), "zz0919az"[:1+r.IntN(8)], r.Uint64()>>r.IntN(64)*uint64(r.IntN(2))
		f.Came = r.Uint64() >> r.IntN(64) * uint64(r.IntN(2))
		f.Groups = r.Uint64() >> r.IntN(64) * uint64(r.IntN(2))
	}
	return f
}

// controls sends each control frame, with texts that need escapes.
func controls(t *testing.T, c wire.Codec, decode decoder) {
	s := newScript(c)
	ref := json.RawMessage(`"r\n1"`)
	for _, text := range []string{"", "plain", "two\nlines\r\n", `"quoted\"`, "\x00\x1f\x7f", "é世\u2028", "\xff\xfe"} {
		s.control(native.Control(protocol.Hello{Conn: text, TTLMS: 1000, Epoch: "k3x9", Pos: "k3x9-7"}))
		s.control(native.Control(protocol.Gap{After: text}))
		s.control(native.Control(protocol.Gap{After: text, Pos: "k3x9-0"}))
		s.control(native.Control(protocol.Refused{Ref: ref, Code: "bad_json", Message: text}))
	}
	s.control(native.Control(protocol.Dropped{From: 5, To: 9, Count: 5, Reason: "overflow"}))
	s.control(native.Control(protocol.Drain{}))
	s.control(native.Control(protocol.OK{Ref: ref}))
	s.control(native.Control(protocol.Pong{}))
	s.check(t, decode)
}

func closes(t *testing.T, c wire.Codec, decode decoder) {
	for r := push.CloseNone; r < push.CloseReasonCount; r++ {
		s := newScript(c)
		s.ping()
		s.close = r
		s.check(t, decode)
	}
}

// appends proves that a codec leaves alone what stands in dst, with and
// without room behind it.
func appends(t *testing.T, c wire.Codec) {
	const before = "what was there"
	f := &wire.Frame{Seq: 1, Pos: 2, Epoch: "a", Tail: tail(200)}
	methods := map[string]func([]byte) []byte{
		"Hello":   func(b []byte) []byte { return c.Hello(b, request()) },
		"Head":    func(b []byte) []byte { b, _ = c.Head(b, f); return b },
		"Control": func(b []byte) []byte { return c.Control(b, "ok", "a-2", []byte(`{"type":"ok"}`)) },
		"Ping":    c.Ping,
		"Close":   func(b []byte) []byte { return c.Close(b, push.CloseDrain) },
	}
	for name, method := range methods {
		want := before + string(method(nil))
		for _, room := range []int{0, 4096} {
			dst := append(make([]byte, 0, len(before)+room), before...)
			if got := string(method(dst)); got != want {
				t.Errorf("%s with %d bytes of room = %q, want %q", name, room, got, want)
			}
		}
	}
	longest := &wire.Frame{Seq: 1<<32 - 1, Pos: 1<<32 - 1, Stored: 1<<64 - 1, Groups: 1<<64 - 1, Epoch: strings.Repeat("z", wire.EpochMax), Tail: make([]byte, 1<<24)}
	head, foot := c.Head(nil, longest)
	if len(head) > wire.HeadMax || len(foot) > 4 {
		t.Errorf("head of %d and foot of %d bytes, want at most %d and 4", len(head), len(foot), wire.HeadMax)
	}
}

func allocations(t *testing.T, c wire.Codec) {
	testsize.SkipUnderRace(t)
	dst := make([]byte, 0, 1024)
	f := &wire.Frame{Seq: 123456, Pos: 42, Epoch: "k3x9", Tail: tail(200)}
	_, _, json := native.Control(protocol.Hello{Conn: "3.1f20.2", Epoch: "k3x9", Pos: "k3x9-41"})
	run := map[string]func(){
		"Head":    func() { c.Head(dst, f) },
		"Ping":    func() { c.Ping(dst) },
		"Control": func() { c.Control(dst, "hello", "k3x9-41", json) },
		"Close":   func() { c.Close(dst, push.CloseSlow) },
	}
	for name, f := range run {
		if n := testing.AllocsPerRun(100, f); n != 0 {
			t.Errorf("%s allocates %v times, want 0", name, n)
		}
	}
}

// tail is a message's shared part of at least 10 and about n bytes.
func tail(n int) []byte {
	return fmt.Appendf(nil, `"data":"%s"}`, strings.Repeat("é", max(n-10, 0)/2)+strings.Repeat("x", max(n-10, 0)%2))
}

// kind is what a client saw.
type kind string

// The kinds.
const (
	kindObject kind = "object" // a data or control frame's JSON
	kindPing   kind = "ping"
	kindClose  kind = "close" // with code and reason, as JSON
	kindEnd    kind = "end"   // the stream ended as its transport has it
)

// event is one thing a client saw. Name and ID stay empty on a transport that
// does not carry them.
type event struct {
	Kind kind
	JSON string
	Name string // SSE event name
	ID   string // SSE id
}

// script writes a stream and remembers what a client should see.
type script struct {
	codec  wire.Codec
	stream []byte
	want   []event
	close  push.CloseReason
}

func newScript(c wire.Codec) *script {
	return &script{codec: c, stream: c.Hello(nil, request()), close: push.CloseDrain}
}

// request is the one that the decoders expect the response for.
func request() *wire.Request {
	return &wire.Request{WSKey: "dGhlIHNhbXBsZSBub25jZQ==", WSProtocol: wire.Subprotocol, AllowOrigin: "*", KeepAlive: true}
}

func (s *script) data(f *wire.Frame) {
	head, foot := s.codec.Head(s.stream, f)
	s.stream = append(append(head, f.Tail...), foot...)
	e := event{Kind: kindObject, JSON: string(wire.AppendDataHead(nil, f)) + string(f.Tail)}
	if f.Pos != 0 {
		e.ID = string(f.Position().Append(nil))
	}
	s.want = append(s.want, e)
}

func (s *script) control(typ, pos string, json []byte) {
	s.stream = s.codec.Control(s.stream, typ, pos, json)
	s.want = append(s.want, event{Kind: kindObject, JSON: string(json), Name: typ, ID: pos})
}

func (s *script) ping() {
	s.stream = s.codec.Ping(s.stream)
	s.want = append(s.want, event{Kind: kindPing})
}

// check closes the stream and compares what the client sees.
func (s *script) check(t *testing.T, decode decoder) {
	t.Helper()
	stream := s.codec.Close(s.stream, s.close)
	got := decode(t, stream)
	want := s.want
	if len(got) > 0 && got[len(got)-1].Kind == kindClose {
		want = append(want, event{Kind: kindClose, JSON: string(wire.CloseJSON(nil, s.close))})
	} else {
		want = append(want, event{Kind: kindEnd})
		if s.close != push.ClosePollDone {
			t.Errorf("closed for %s without saying so", s.close)
		}
	}
	if len(got) != len(want) {
		t.Fatalf("client saw %d events, want %d", len(got), len(want))
	}
	for i := range want {
		compare(t, i, got[i], want[i])
	}
}

func compare(t *testing.T, i int, got, want event) {
	t.Helper()
	if got.Kind != want.Kind || got.JSON != want.JSON {
		t.Fatalf("event %d: %s %.300q, want %s %.300q", i, got.Kind, got.JSON, want.Kind, want.JSON)
	}
	if got.Name+got.ID != "" && (got.Name != want.Name || got.ID != want.ID) {
		t.Fatalf("event %d: name %q id %q, want %q and %q", i, got.Name, got.ID, want.Name, want.ID)
	}
	if want.Kind == kindObject && !json.Valid([]byte(got.JSON)) {
		t.Fatalf("event %d is not JSON: %.300q", i, got.JSON)
	}
}
