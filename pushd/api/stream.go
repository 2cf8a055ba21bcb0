package api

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

	"github.com/pushfleet/pushfleet/pushd/api/access"
	"github.com/pushfleet/pushfleet/pushd/api/httpconn"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/meter/traffic"
)

const (
	lineExtra = 4 << 10  // what a line may hold beside its data
	readSize  = 64 << 10 // free space offered to each read
	readFirst = 4 << 10  // reads begin small, because the broker estimates each batch from the one before
)

// movedText ends a stream after an upgrade.
const movedText = "the node was upgraded: open a new stream, and resend the messages that got no response"

// stream is one POST /v1/publish. It belongs to its goroutine.
type stream struct {
	p       *Server
	grant   *access.Grant // of the publisher
	in      io.Reader     // the body
	results *results
	out     *broker.Stream
	message message.Message
	wait    time.Duration
	meter   *traffic.Meter

	buf     []byte // lines not complete yet, then free space
	end     int    // of the bytes in buf
	scanned int    // bytes of buf known to hold no line end
	lineMax int
	skip    bool   // in a line that is too long
	line    uint64 // number of the line at the start of buf
}

// servePublish takes the connection over from net/http, so that it can be read
// with raw calls while results are written.
func (p *Server) servePublish(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Connection", "close") // or net/http would wait for the body before it sends a refusal
	wait, err := p.waitFor(r)
	if err != nil {
		refuse(w, http.StatusBadRequest, "bad_wait", err.Error())
		return
	}
	asked := r.URL.Query().Get("results")
	if asked != "" && asked != "each" && asked != "refused" {
		refuse(w, http.StatusBadRequest, "bad_results", fmt.Sprintf("results=%.40s: use each or refused, or omit the parameter to get only counts", asked))
		return
	}
	if r.ProtoMajor != 1 || r.ProtoMinor != 1 {
		refuse(w, http.StatusHTTPVersionNotSupported, "http_version", "a publish stream needs HTTP/1.1; use it, or POST /v1/send")
		return
	}
	grant, meter := access.From(r.Context()), traffic.From(r.Context())
	out, err := p.broker.OpenStream(broker.Caller{Token: tokenName(grant), Meter: meter}, asked != "each")
	if err != nil {
		refusePublish(w, err)
		return
	}
	defer out.Close()
	conn, early, err := httpconn.Hijack(w)
	if err != nil {
		refuse(w, http.StatusNotImplemented, "hijack", fmt.Sprintf("publish stream: %v; use POST /v1/send", err))
		return
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Time{}) // net/http's
	out.Track(conn)
	in, _ := httpconn.Sides(conn)
	if len(early) > 0 {
		in = io.MultiReader(bytes.NewReader(early), in)
	}
	defer context.AfterFunc(r.Context(), func() { _ = conn.SetReadDeadline(time.Now()) })()
	s := &stream{p: p, grant: grant, meter: meter, wait: wait, in: body(in, r), lineMax: int(p.broker.Knobs.MessageBytes.Get()) + lineExtra,
		out: out, results: newResults(conn, out.Receipt)}
	s.results.allBad, s.results.each = asked == "refused", asked == "each"
	s.serve(r)
	out.Receipt.Close() // lingering needs none
	linger(conn)
}

// body removes the framing from a request's body as it arrives.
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

// serve writes the whole response.
func (s *stream) serve(r *http.Request) {
	s.results.raw(streamHead(r))
	failure := s.run()
	ctx, cancel := context.WithTimeout(context.Background(), s.wait)
	defer cancel()
	_ = s.results.receipt.Wait(ctx) // the result shows what is still pending
	s.results.finish(failure)
}

// streamHead starts the response before the body has arrived, because results are written while lines are read.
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

// run reads lines until the end of the body. If it stops earlier, it returns the reason.
func (s *stream) run() (failure string) {
	s.buf, s.line = make([]byte, s.lineMax+readSize), 1
	for size := readFirst; ; size = min(2*size, readSize) {
		n, err := s.in.Read(s.buf[s.end : s.end+size])
		if s.end += n; n > 0 {
			s.take()
			s.results.relieve()
		}
		if s.p.broker.Moved() {
			return movedText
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
		if s.p.broker.Moved() {
			return movedText
		}
	}
	return ""
}

func ended(err error) string {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return broker.ErrDraining.Error()
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return "the body ended early: " + err.Error()
	}
	if _, ok := errors.AsType[net.Error](err); ok || errors.Is(err, httpconn.ErrStale) {
		return "read: " + err.Error()
	}
	return "malformed chunked encoding: " + err.Error() + "; end the stream properly or use Content-Length"
}

// take publishes all lines that the last read has completed, as one batch.
func (s *stream) take() {
	if bytes.IndexByte(s.buf[s.scanned:s.end], '\n') < 0 {
		s.scanned = s.end
		s.tooLong()
		return
	}
	s.work(s.split)
}

// work runs f, which fills a batch, and posts the batch.
func (s *stream) work(f func()) {
	if !s.out.Begin() {
		return // the lines in buf get no result, and run ends
	}
	defer s.endBatch()
	f()
}

func (s *stream) endBatch() {
	if lines := s.out.End(); lines > 0 {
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
	if s.p.broker.Moved() { // since the line before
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
	m := &s.message
	if err := s.p.accept(s.grant, line, m, false); err != nil {
		s.refuse(number, err)
		return
	}
	if s.out.NeedsOwnTurn(m) {
		if s.endBatch(); !s.out.BeginWith(m) {
			return // the node was upgraded, so this line gets no result
		}
	}
	if s.out.Add(m); s.results.each {
		s.answer(number, string(m.ID.Val))
	}
}

func (s *stream) refuse(number uint64, err error) {
	s.meter.Refused(tokenName(s.grant), codeOf(err), err.Error())
	s.out.Reject(isOversize(err))
	if s.results.each { // the batch is empty, and the result is written at once, which may block
		s.out.End()
		defer s.out.Begin()
	}
	s.results.badLine(number, err)
}

// answer posts one line's message and waits for its outcome. It holds no slot of publish.concurrency while it
// waits.
func (s *stream) answer(number uint64, id string) {
	s.out.End()
	ctx, cancel := context.WithTimeout(context.Background(), s.wait)
	s.out.Await(ctx)
	cancel()
	s.results.line(number, id) // blocks while the publisher does not read
	s.out.Begin()              // endLine notices a failure
}
