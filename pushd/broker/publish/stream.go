package publish

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/internal/rawsys"
	"github.com/pushfleet/pushfleet/pushd/control/access"
	"github.com/pushfleet/pushfleet/pushd/observe/traffic"
)

const (
	lineExtra = 4 << 10  // what a line may hold beside its data
	readSize  = 64 << 10 // free space offered to each read
)

// stream is one POST /v1/publish. It belongs to its goroutine.
type stream struct {
	p         *Publisher
	grant     *access.Grant // of the publisher
	in        io.Reader     // the body
	results   *results
	batch     *batch
	wait      time.Duration
	meter     *traffic.Meter
	unmetered int // messages of this batch; counting each would lock the meter for every line

	buf     []byte // lines not complete yet, then free space
	end     int    // of the bytes in buf
	scanned int    // bytes of buf known to hold no line end
	lineMax int
	skip    bool   // in a line that is too long
	line    uint64 // number of the line at the start of buf
}

// servePublish takes the connection over from net/http, so that it can be read
// with raw calls while results are written.
func (p *Publisher) servePublish(w http.ResponseWriter, r *http.Request) {
	wait, err := p.waitFor(r)
	if err != nil {
		refuse(w, http.StatusBadRequest, "bad_wait", err.Error())
		return
	}
	asked := r.URL.Query().Get("results")
	if asked != "" && asked != "each" && asked != "refused" {
		refuse(w, http.StatusBadRequest, "bad_results", fmt.Sprintf("results=%.40s: give each, refused, or nothing for counts", asked))
		return
	}
	if r.ProtoMajor != 1 || r.ProtoMinor != 1 {
		refuse(w, http.StatusHTTPVersionNotSupported, "http_version", "a publish stream needs HTTP/1.1; use it, or POST /v1/send")
		return
	}
	var conn net.Conn
	switch err := p.reserve(); err {
	case nil:
		defer func() { p.leave(conn) }()
	case errDraining:
		refuseDraining(w)
		return
	default:
		refuse(w, http.StatusTooManyRequests, "streams", err.Error())
		return
	}
	rcpt := p.Receipts.Open()
	if rcpt == nil {
		refuseBusy(w)
		return
	}
	defer rcpt.Close()
	conn, rw, err := http.NewResponseController(w).Hijack()
	if err != nil {
		refuse(w, http.StatusNotImplemented, "hijack", fmt.Sprintf("publish stream: %v; use POST /v1/send", err))
		return
	}
	conn, early := release(conn, rw)
	defer conn.Close()
	_ = conn.SetDeadline(time.Time{}) // net/http's
	p.track(conn)
	in, _ := rawsys.Sides(conn)
	if len(early) > 0 {
		in = io.MultiReader(bytes.NewReader(early), in)
	}
	defer context.AfterFunc(r.Context(), func() { _ = conn.SetReadDeadline(time.Now()) })()
	s := &stream{p: p, grant: access.From(r.Context()), meter: traffic.From(r.Context()), wait: wait, in: body(in, r), lineMax: int(p.Knobs.MessageBytes.Get()) + lineExtra,
		batch: p.newBatch(), results: newResults(conn, rcpt)}
	s.results.allBad, s.results.each = asked == "refused", asked == "each"
	s.batch.patient, s.batch.token, s.batch.meter = !s.results.each, tokenName(s.grant), s.meter
	s.serve(r)
	rcpt.Close() // lingering needs none
	linger(conn)
}

// body takes the request's body out of its framing, as it comes in.
func body(in io.Reader, r *http.Request) io.Reader {
	if slices.Contains(r.TransferEncoding, "chunked") {
		return httputil.NewChunkedReader(bufio.NewReaderSize(in, readSize))
	}
	return &sized{in, max(0, r.ContentLength)}
}

// sized is a body with a Content-Length, which may end before.
type sized struct {
	in   io.Reader
	left int64
}

func (s *sized) Read(b []byte) (int, error) {
	if s.left == 0 {
		return 0, io.EOF
	}
	n, err := s.in.Read(b[:min(int64(len(b)), s.left)])
	if s.left -= int64(n); err == io.EOF && s.left > 0 {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// serve answers from the first byte to the last.
func (s *stream) serve(r *http.Request) {
	s.results.raw(streamHead(r))
	failure := s.run()
	ctx, cancel := context.WithTimeout(context.Background(), s.wait)
	defer cancel()
	_ = s.results.receipt.Wait(ctx) // what is pending then is told
	s.results.finish(failure)
}

// streamHead begins the response before the body has come: results come while
// lines go.
func streamHead(r *http.Request) []byte {
	head := ""
	if strings.EqualFold(r.Header.Get("Expect"), "100-continue") {
		head = "HTTP/1.1 100 Continue\r\n\r\n"
	}
	return []byte(head + "HTTP/1.1 200 OK\r\nContent-Type: application/x-ndjson\r\nCache-Control: no-store\r\n" +
		"Transfer-Encoding: chunked\r\nConnection: close\r\n\r\n")
}

// linger lets the last result reach a publisher that still writes: closing a
// socket with unread bytes would reset it.
func linger(c net.Conn) {
	if h, ok := c.(interface{ CloseWrite() error }); ok && h.CloseWrite() == nil {
		_ = c.SetReadDeadline(time.Now().Add(time.Second))
		_, _ = io.CopyN(io.Discard, c, 1<<20)
	}
}

// run reads lines until the end of the body and says what ended it before.
func (s *stream) run() (failure string) {
	s.buf, s.line = make([]byte, s.lineMax+readSize), 1
	for {
		n, err := s.in.Read(s.buf[s.end : s.end+readSize])
		if s.end += n; n > 0 {
			s.take()
			s.results.relieve()
		}
		if s.p.moved.Load() {
			return errMoved.Error()
		}
		if err == io.EOF {
			break
		}
		if err != nil {
			if over := s.grant.Err(); over != nil {
				return over.Error()
			}
			return ended(err)
		}
	}
	if s.end > 0 || s.skip { // a last line without a line end
		s.work(func() { s.endLine(s.buf[:s.end]) })
		if s.p.moved.Load() {
			return errMoved.Error()
		}
	}
	return ""
}

func ended(err error) string {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return errDraining.Error()
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return "the body ended early: " + err.Error()
	}
	if _, ok := errors.AsType[net.Error](err); ok {
		return "read: " + err.Error()
	}
	return "malformed chunked encoding: " + err.Error() + "; end the stream properly or use Content-Length"
}

// take handles what one read brought: all lines that are complete by now go
// out in one batch.
func (s *stream) take() {
	if bytes.IndexByte(s.buf[s.scanned:s.end], '\n') < 0 {
		s.scanned = s.end
		s.tooLong()
		return
	}
	s.work(s.split)
}

// work runs f, which fills the batch, and posts it.
func (s *stream) work(f func()) {
	s.batch.begin(s.results.receipt) // before waiting, which is part of the latency
	s.p.acquire()
	defer s.p.release()
	if s.p.moved.Load() {
		return // what is in buf gets no answer; run ends
	}
	f()
	s.meter.Published(tokenName(s.grant), s.unmetered)
	s.unmetered = 0
	if !s.results.each {
		s.flush()
	}
}

func (s *stream) flush() {
	if lines := s.batch.tally.Lines; lines > 0 {
		s.batch.post(s.p.Knobs.InboxWait.Get())
		s.results.add(lines)
	}
}

// split handles the complete lines and moves the rest to the front.
func (s *stream) split() {
	start, from := 0, s.scanned
	for {
		i := bytes.IndexByte(s.buf[from:s.end], '\n')
		if i < 0 {
			break
		}
		s.endLine(s.buf[start : from+i])
		start = from + i + 1
		from = start
	}
	s.end = copy(s.buf, s.buf[start:s.end])
	s.scanned = s.end
	s.tooLong()
}

// tooLong gives up on a line that does not fit; its remainder is skipped.
func (s *stream) tooLong() {
	if s.end > s.lineMax {
		s.skip = true
	}
	if s.skip {
		s.end, s.scanned = 0, 0
	}
}

// endLine handles one line.
func (s *stream) endLine(line []byte) {
	if s.p.moved.Load() { // since the line before
		return
	}
	number := s.line
	s.line++
	if s.skip || len(line) > s.lineMax {
		s.skip = false
		s.refuse(number, oversize(s.lineMax))
		return
	}
	if len(bytes.TrimSpace(line)) == 0 {
		return
	}
	m := &s.batch.send
	err := ParseSend(line, m)
	if err == nil {
		err = s.p.check(m, false)
	}
	if err == nil {
		err = s.p.admit(s.grant, m)
	}
	if err != nil {
		s.refuse(number, err)
		return
	}
	s.unmetered += m.weight()
	s.meter.Group(m.Group.Val)
	s.batch.tally.Lines++
	if s.batch.add(m); s.results.each {
		s.answer(number, string(m.ID.Val))
	}
}

func (s *stream) refuse(number uint64, err error) {
	s.meter.Refused(tokenName(s.grant), codeOf(err))
	if s.p.countBad(err, 1) {
		s.results.receipt.Count(push.DropOversize, 1)
	}
	if s.results.each { // the batch is empty, and the result is written at once, which may block
		s.p.release()
		defer s.p.acquire()
	}
	s.results.badLine(number, err)
}

// answer posts one line's items and waits for their outcome. It holds a place of
// publish.concurrency only while it posts.
func (s *stream) answer(number uint64, id string) {
	b := s.batch
	b.post(s.p.Knobs.InboxWait.Get())
	s.p.release()
	ctx, cancel := context.WithTimeout(context.Background(), s.wait)
	_ = b.receipt.Wait(ctx)
	cancel()
	s.results.line(number, id) // blocks while the publisher does not read
	s.p.acquire()
	b.begin(b.receipt)
}
