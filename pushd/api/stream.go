package api

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/access"
	"github.com/pushfleet/pushfleet/pushd/api/httpconn"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
	"github.com/pushfleet/pushfleet/pushd/meter/traffic"
)

const (
	lineExtra = 4 << 10  // what a line may hold beside its data
	readSize  = 64 << 10 // free space offered to each read
	readFirst = 4 << 10  // reads begin small, because the broker estimates each batch from the one before
)

// movedText ends a stream after an upgrade.
const movedText = "the node was upgraded: open a new stream, and resend the messages that got no response"

// fullText ends a stream whose held results have no more memory.
const fullText = "too many results are waiting for the end of the request body: resend the lines after the last one that was counted, in smaller requests"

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
	full    atomic.Bool // the held results have no more memory; the timer of the results may set it
	skipped bool        // a line was not published because of that

	buf     []byte // lines not complete yet, then free space
	end     int    // of the bytes in buf
	scanned int    // bytes of buf known to hold no line end
	lineMax int
	skip    bool   // in a line that is too long
	line    uint64 // number of the line at the start of buf

	launched []pushdapi.PublishResult // with ?results=each: the number and ID of each line whose message is under way
}

// open prepares a stream, except for its input, its buffer and its results. The caller must close s.out.
func (s *stream) open(ctx context.Context, p *Server, o publishOptions) (err error) {
	*s = stream{p: p, grant: access.From(ctx), meter: traffic.From(ctx), wait: o.wait, lineMax: int(p.broker.Knobs.MessageBytes.Get()) + lineExtra}
	s.out, err = p.broker.OpenStream(broker.Caller{Token: tokenName(s.grant), Meter: s.meter}, !o.each)
	return err
}

// serveStream publishes lines as they arrive. It takes the connection over from net/http, so that it can be read with
// raw calls while results are written.
func (p *Server) serveStream(w http.ResponseWriter, r *http.Request, o publishOptions) {
	s := new(stream)
	err := s.open(r.Context(), p, o)
	if err != nil {
		skipBody(w, r)
		refusePublish(w, err)
		return
	}
	defer s.out.Close()
	conn, early, err := httpconn.Hijack(w)
	if err != nil {
		skipBody(w, r)
		refuse(w, http.StatusNotImplemented, "hijack", "publish stream: "+err.Error()+"; use POST /v1/send")
		return
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Time{}) // net/http's
	s.out.Track(conn)
	in, _ := httpconn.Sides(conn)
	if len(early) > 0 {
		in = io.MultiReader(bytes.NewReader(early), in)
	}
	defer context.AfterFunc(r.Context(), func() { _ = conn.SetReadDeadline(time.Now()) })()
	s.in, s.buf = body(in, r), make([]byte, s.lineMax+readSize)
	out := newStreamResponse(conn, r.ProtoAtLeast(1, 1))
	continued := r.ProtoAtLeast(1, 1) && len(early) == 0 && strings.EqualFold(r.Header.Get("Expect"), "100-continue")
	if continued {
		out.raw([]byte("HTTP/1.1 100 Continue\r\n\r\n")) // an interim response makes no proxy discard the body
	}
	if o.live {
		s.runLive(out, o, continued)
	} else {
		s.runHeld(out, o)
	}
	s.out.Receipt.Close() // lingering needs none
	linger(conn)
}

// runLive responds while it reads. HAProxy 2.6 ends a response whose head arrives together with 100 Continue, so in
// that case the head waits for the first result, or for a second.
func (s *stream) runLive(out *streamResponse, o publishOptions, continued bool) {
	s.results = newResults(out, s.out.Receipt, o)
	begin := func() {
		s.results.writing.Lock()
		defer s.results.writing.Unlock()
		out.begin()
	}
	if continued {
		defer time.AfterFunc(time.Second, begin).Stop()
	} else {
		begin()
	}
	s.finish(s.run())
}

// runHeld responds after the last line that it publishes.
func (s *stream) runHeld(out *streamResponse, o publishOptions) {
	held := &heldResponse{next: out, buffers: &s.p.buffers, onFull: func() { s.full.Store(true) }}
	defer held.close()
	s.results = newResults(held, s.out.Receipt, o)
	s.results.totalsOnly = true
	failure := s.run()
	if rest, ok := s.in.(*sized); ok && s.skipped && rest.left <= discardMax {
		defer time.AfterFunc(resultTimeout, func() { _ = out.conn.SetReadDeadline(time.Now()) }).Stop()
		_, _ = io.Copy(io.Discard, rest) // a publisher may not read before it has sent everything
	}
	s.finish(failure)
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

// finish waits for the last outcomes, and ends the response.
func (s *stream) finish(failure string) {
	s.out.Finish(s.wait)
	s.results.finish(failure)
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
	s.line = 1
	defer s.collect()
	for size := readFirst; ; size = min(2*size, readSize) {
		n, err := s.in.Read(s.buf[s.end:min(s.end+size, len(s.buf))])
		if s.end += n; n > 0 {
			s.take()
			s.results.relieve()
		}
		if why := s.stopped(); why != "" {
			return why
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
		return s.stopped()
	}
	return ""
}

// stopped returns the reason why no further line is published, or "".
func (s *stream) stopped() string {
	switch {
	case s.p.broker.Moved():
		return movedText
	case s.skipped:
		return fullText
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

// work runs f, which fills a batch, and posts the batch. With ?results=each, work also waits for the outcomes if the
// publisher may be waiting for them before it sends more lines.
func (s *stream) work(f func()) {
	if s.results.each {
		f()
		s.out.End()
		if _, whole := s.in.(*batch); !whole {
			s.collect()
		}
		return
	}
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
	if s.skipped = s.full.Load(); s.skipped || s.p.broker.Moved() { // since the line before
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
	if m.Replace {
		s.replace(number, m)
		return
	}
	if m.IsChunk() && !s.acceptChunk(number, m) {
		return
	}
	if s.results.each {
		s.launch(number, m)
		return
	}
	if s.out.NeedsOwnTurn(m) {
		if s.endBatch(); !s.out.BeginWith(m) {
			return // the node was upgraded, so this line gets no result
		}
	}
	s.out.Add(m)
}

func (s *stream) refuse(number uint64, err error) {
	s.meter.Refused(tokenName(s.grant), codeOf(err), err.Error())
	s.out.Reject(isOversize(err))
	if s.results.each {
		s.collect()
		s.results.line(refused(number, err), receipt.Counts{}, nil)
		return
	}
	s.results.badLine(number, err)
}

// launch publishes a line of ?results=each. Its message shares the way with the earlier ones, as far as that keeps
// their order.
func (s *stream) launch(number uint64, m *message.Message) {
	if !s.out.MayLaunch(m) {
		s.collect()
	}
	s.results.beforeWait()
	err := s.out.Launch(m)
	if err == broker.ErrBusy {
		s.collect()
		err = s.out.Launch(m)
	}
	switch err {
	case nil:
		s.launched = append(s.launched, pushdapi.PublishResult{Line: number, ID: string(m.ID.Val)})
	case broker.ErrBusy:
		s.full.Store(true)
		s.skipped = true
	} // after an upgrade, the line gets no result
}

// collect reports the lines that were launched. It blocks while the publisher does not read.
func (s *stream) collect() {
	next := 0
	s.out.Collect(s.wait, s.results.beforeWait, func(counts receipt.Counts) {
		s.results.line(s.launched[next], counts, s.p.broker.Fleet)
		next++
	})
	s.launched = s.launched[:0]
}
