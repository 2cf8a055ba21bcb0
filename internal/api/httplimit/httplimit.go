// Package httplimit sets the time limits of the HTTP APIs of pushd and keeper, so that a stalled client cannot
// keep a request open.
package httplimit

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"time"
)

// The limits for bodies and responses apply to each Step, so a large transfer may take as long as it makes progress.
const (
	Step = 64 << 10 // bytes

	Head     = 10 * time.Second // for the request line and the headers
	Body     = 30 * time.Second // for each Step of a request body
	Response = time.Minute      // for each Step of a response; longer than Body, so that a stalled body gets a response
	Idle     = 2 * time.Minute  // between two requests
)

// Apply sets the timeouts of s and wraps its handler. A handler replaces a limit by setting its own deadline before
// each read or write, or by hijacking the connection.
func Apply(s *http.Server) {
	s.ReadHeaderTimeout, s.WriteTimeout, s.IdleTimeout = Head, Response, Idle
	s.DisableGeneralOptionsHandler = true // it would read a body without calling the handler
	next := s.Handler
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		control := http.NewResponseController(w)
		if r.Body != http.NoBody {
			in := &body{ReadCloser: r.Body, control: control}
			in.extend() // also limits net/http when it discards a body that the handler did not read
			r = new(*r) // net/http inspects the body of the original
			r.Body = in
		}
		out := &response{ResponseWriter: w, control: control}
		next.ServeHTTP(out, r)
		out.extend() // for the part that net/http has buffered
	})
}

// body extends the read deadline after each Step. net/http clears the deadline at the end of the body.
type body struct {
	io.ReadCloser
	control *http.ResponseController
	left    int // bytes of the current Step
}

func (b *body) extend() {
	b.left = Step
	_ = b.control.SetReadDeadline(time.Now().Add(Body)) // the read reports a closed connection
}

func (b *body) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p[:min(len(p), b.left)])
	b.left -= n
	if b.left == 0 && err == nil {
		b.extend()
	}
	return n, err
}

// response extends the write deadline before each Step.
type response struct {
	http.ResponseWriter
	control *http.ResponseController
	manual  atomic.Bool // the handler manages the deadline
}

func (w *response) extend() {
	if !w.manual.Load() {
		_ = w.control.SetWriteDeadline(time.Now().Add(Response)) // the write reports a closed connection
	}
}

func (w *response) Write(p []byte) (written int, err error) {
	if len(p) == 0 {
		return w.ResponseWriter.Write(p) // fixes the status
	}
	for piece := range slices.Chunk(p, Step) {
		w.extend()
		n, err := w.ResponseWriter.Write(piece)
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

// SetWriteDeadline is called by http.ResponseController.
func (w *response) SetWriteDeadline(at time.Time) error {
	w.manual.Store(true)
	return w.control.SetWriteDeadline(at)
}

// Hijack implements http.Hijacker.
func (w *response) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	w.manual.Store(true)
	return w.control.Hijack()
}

// Unwrap is called by http.ResponseController.
func (w *response) Unwrap() http.ResponseWriter { return w.ResponseWriter }
