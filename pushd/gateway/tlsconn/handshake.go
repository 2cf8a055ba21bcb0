package tlsconn

import (
	"crypto/tls"
	"errors"
	"io"
	"iter"
	"net"
	"sync"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
)

// handshake is one under way. crypto/tls computes it in a coroutine, which pauses
// when it needs more of the client. It never touches the socket: the loop brings what
// came and takes what is to be sent. It holds a place at the gate while it computes,
// not while it waits for the client.
type handshake struct {
	conns   *Conns
	slot    uint32
	running bool                    // has gone to the gate
	stalled bool                    // the loop has stopped reading; see ReadLimit
	asked   int64                   // ns clock of the loop when the first record was whole
	began   int64                   // likewise, when there was a processor for it
	certs   bool                    // the client is asked for a certificate
	step    func() (struct{}, bool) // goes on until the next pause; false when it is over
	pause   func(struct{}) bool
	tc      *tls.Conn
	state   tls.ConnectionState
	err     error
	alert   []byte // the last record that was read, if it is an unencrypted alert

	dequeued int64 // ns clock of the loop when it left the admission queue; 0 if it has not waited there

	mu   sync.Mutex
	in   []byte
	left int // bytes of the record that read gives out
	out  []byte
	gone bool // the connection has ended
	news bool // of in, or gone, which read has not seen
	idle bool // has paused until there are some
}

const (
	recordHead = 5
	// aheadMax is what a client may send before its handshake is over.
	aheadMax = 64 << 10
	// typeHandshake is the first byte of a client that speaks TLS.
	typeHandshake = 22
	typeChange    = 20
	typeAlert     = 21
	typeData      = 23

	alertLen   = recordHead + 2 // unencrypted: a level and a description
	alertFatal = 2
)

// give brings bytes from the socket; false when those are too many.
func (h *handshake) give(b []byte) (room bool) {
	h.mu.Lock()
	if room = len(h.in)+len(b) <= aheadMax; room {
		h.in = append(h.in, b...)
	}
	h.tell()
	return room
}

// tell has the handshake see what there is, and unlocks.
func (h *handshake) tell() {
	idle := h.idle
	last := idle && h.last()
	h.news, h.idle = true, false
	h.mu.Unlock()
	switch {
	case !idle:
	case last && !h.conns.Loop.Unshare: // whose thread can run no coroutine of others
		h.compute()
	default:
		h.conns.Server.enter(h)
	}
}

// last tells that a client of TLS 1.3 has sent the end of its handshake. What is left
// to compute takes a tenth of the whole: less than to wake another goroutine for it.
func (h *handshake) last() bool {
	b := h.in
	if h.left > 0 || h.certs || len(b) < recordHead {
		return false
	}
	if b[0] == typeChange { // comes before it, for the sake of old middleboxes
		b = b[min(len(b), recordLen(b)):]
	}
	return len(b) > 0 && b[0] == typeData
}

// rest tells that a handshake which has paused has nothing to go on with.
func (h *handshake) rest() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.idle = !h.news
	return h.idle
}

// whole tells that the first record is there.
func (h *handshake) whole() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.in) >= recordHead && len(h.in) >= recordLen(h.in)
}

func recordLen(b []byte) int { return recordHead + int(b[3])<<8 + int(b[4]) }

// leave ends a handshake whose connection has ended.
func (h *handshake) leave() {
	h.mu.Lock()
	h.gone = true
	h.tell()
}

// enter has a handshake computed as soon as there is a place for it at the gate.
func (s *Server) enter(h *handshake) {
	if !s.gate.enter(h) {
		return
	}
	s.running.Add(1)
	go func() { // ends when nothing is left to compute
		defer s.running.Done()
		for ; h != nil; h = s.gate.leave() {
			h.compute()
		}
	}()
}

// compute goes on with a handshake as far as what has come from the client allows.
func (h *handshake) compute() {
	if h.step == nil {
		h.began = h.conns.Loop.Clock.Now()
		h.conns.unbegun.Add(-1)
		h.step, _ = iter.Pull(h.run)
	}
	for more := true; more; more = !h.rest() {
		if _, paused := h.step(); !paused {
			h.conns.Loop.Hand(func() { h.conns.finish(h, h.err) }) // a loop that has ended has no connections
			return
		}
		h.send()
	}
}

// run is the coroutine. It ends by itself, or by leave.
func (h *handshake) run(pause func(struct{}) bool) {
	roomy(0)
	h.pause = pause
	c := h.conns.Server.current()
	h.certs = c.ClientCAs != nil
	h.tc = tls.Server(&pipe{handshake: h, std: h.conns.std}, c)
	h.err = h.tc.Handshake()
	// OpenSSL rejects a certificate before it starts to encrypt. In TLS 1.3, crypto/tls reports that alert as a bad record.
	if h.err != nil && len(h.alert) == alertLen && h.alert[recordHead] == alertFatal {
		h.err = &net.OpError{Op: "remote error", Err: tls.AlertError(h.alert[recordHead+1])}
	}
	// Node.js rejects a certificate with the alert close_notify. A closed socket is io.ErrUnexpectedEOF instead.
	if errors.Is(h.err, io.EOF) {
		h.err = &net.OpError{Op: "remote error", Err: errors.New("the client ended the handshake, probably because it does not trust the certificate")}
	}
	h.state = h.tc.ConnectionState()
}

// roomy grows the stack at once to what a handshake needs: step by step it would be
// copied four times, in the middle of signatures.
//
//go:noinline
func roomy(i int) byte {
	var room [12 << 10]byte
	return room[i]
}

// read is what crypto/tls reads: never beyond the end of a record, so that the
// rest is still ours when the handshake is over.
func (h *handshake) read(b []byte) (int, error) {
	for {
		n, gone := h.take(b)
		switch {
		case n > 0:
			return n, nil
		case gone:
			return 0, io.ErrUnexpectedEOF
		}
		h.pause(struct{}{})
	}
}

func (h *handshake) take(b []byte) (n int, gone bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.news = false
	if h.left == 0 && len(h.in) >= recordHead {
		h.left = recordLen(h.in)
		h.alert = nil
		if h.in[0] == typeAlert && h.left == alertLen {
			h.alert = make([]byte, 0, alertLen)
		}
	}
	n = copy(b, h.in[:min(h.left, len(h.in))])
	if h.alert != nil {
		h.alert = append(h.alert, b[:n]...)
	}
	h.in = h.in[n:]
	h.left -= n
	return n, h.gone
}

func (h *handshake) write(b []byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.out = append(h.out, b...)
}

// send has the loop send what was written.
func (h *handshake) send() {
	h.mu.Lock()
	some := len(h.out) > 0
	h.mu.Unlock()
	if some {
		h.conns.Loop.Hand(func() { h.conns.flight(h) })
	}
}

// written takes what is to be sent.
func (h *handshake) written() []byte {
	h.mu.Lock()
	defer h.mu.Unlock()
	b := h.out
	h.out = nil
	return b
}

// greet takes bytes of a client whose handshake is not over.
func (t *Conns) greet(slot uint32, b []byte) {
	h := t.shaking[slot]
	if h == nil {
		if b[0] != typeHandshake {
			t.write(slot, notTLS)
			t.fail(slot, failedNotTLS, "the client did not start a TLS handshake")
			return
		}
		h = &handshake{conns: t, slot: slot}
		t.shaking[slot] = h
	}
	if !h.give(b) {
		t.fail(slot, failedOther, "the client sent more than 64 KiB before the handshake finished")
		return
	}
	if h.asked != 0 || !h.whole() {
		return
	}
	t.enqueue(h)
}

// ReadLimit returns how many of n bytes Take can accept now. A client of TLS 1.3 may send a large request before the
// node has finished the handshake. After a result of 0, Config.Resume is called when the handshake has succeeded.
func (t *Conns) ReadLimit(slot uint32, n int) int {
	if t == nil || t.conns[slot].stage != stageShaking {
		return n
	}
	h := t.shaking[slot]
	if h == nil || !h.running {
		return n
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stalled = len(h.in) == aheadMax
	return min(n, aheadMax-len(h.in))
}

// Heard tells that a client has begun to shake hands, or has done so.
func (t *Conns) Heard(slot uint32) bool {
	if !t.Has(slot) || t.conns[slot].stage != stageShaking {
		return t.Has(slot)
	}
	h := t.shaking[slot]
	return h != nil && h.asked != 0
}

// notTLS answers a browser or a program that was given the wrong scheme.
var notTLS = []byte("HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Type: application/json\r\nContent-Length: 80\r\n\r\n" +
	`{"code":"not_tls","error":"this listener requires TLS: use https:// or wss://"}` + "\n")

// Hangup tells that the client has gone, and is true if its handshake is still to
// say why: the last it sent may be an alert.
func (t *Conns) Hangup(slot uint32) bool {
	if t == nil {
		return false
	}
	h := t.shaking[slot]
	if h == nil || !h.running {
		return false
	}
	h.leave()
	return true
}

// flight sends what a handshake has written so far.
func (t *Conns) flight(h *handshake) {
	if t.shaking[h.slot] == h {
		t.reply(h.slot, h.written())
	}
}

// finish goes on with a connection whose handshake is over.
func (t *Conns) finish(h *handshake, err error) {
	t.running--
	slot := h.slot
	if t.shaking[slot] != h {
		return
	}
	delete(t.shaking, slot)
	if err != nil {
		t.write(slot, h.written()) // an alert that says why
		t.fail(slot, failureOf(err), err.Error())
		return
	}
	t.reply(slot, h.written())
	h.tc.NetConn().(*pipe).handshake = nil
	t.conns[slot].stage = t.settle(slot, h.tc)
	t.succeeded(slot, &h.state, h.began-h.asked)
	if shown := h.state.PeerCertificates; len(shown) > 0 {
		id, err := auth.Certified(shown[0])
		t.known[slot] = certified{id, err}
	}
	if len(h.in) > 0 {
		t.Take(slot, h.in)
	}
	if h.stalled {
		t.Resume(slot)
	}
	if h.gone { // Hangup was told, and the poller tells it only once
		t.End(slot, push.CloseNone, "")
	}
}
