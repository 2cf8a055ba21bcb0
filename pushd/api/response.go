package api

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/pushfleet/pushfleet/internal/system/rawsys"
)

// resultTimeout is how long a write waits for a publisher that does not read. All later results are discarded.
const resultTimeout = 10 * time.Second

// response carries the result lines of one POST /v1/publish. It does not keep the slices that it gets.
type response interface {
	// write may block for resultTimeout.
	write(lines []byte)
	// end writes the last lines. The status counts only if nothing has been written before.
	end(status int, lines []byte)
}

var asLines = []string{"application/x-ndjson"} // never changed

// batchResponse responds to a request whose body has been read.
type batchResponse struct {
	w      http.ResponseWriter
	begun  bool
	failed bool
}

func newBatchResponse(w http.ResponseWriter) batchResponse {
	h := w.Header()
	h["Content-Type"], h["Cache-Control"] = asLines, notStored
	return batchResponse{w: w}
}

func (b *batchResponse) write(lines []byte) {
	b.end(http.StatusOK, lines)
	b.failed = b.failed || http.NewResponseController(b.w).Flush() != nil
}

func (b *batchResponse) end(status int, lines []byte) {
	if b.failed {
		return
	}
	if !b.begun {
		b.begun = true
		b.w.WriteHeader(status)
	}
	_ = http.NewResponseController(b.w).SetWriteDeadline(time.Now().Add(resultTimeout)) // the write reports a closed connection
	_, err := b.w.Write(lines)
	b.failed = err != nil
}

// streamResponse responds on a connection that was taken from net/http. The response ends the connection.
type streamResponse struct {
	conn    net.Conn
	out     io.Writer
	chunked bool // false for HTTP/1.0
	status  int  // 0 is 200
	begun   bool
	failed  bool
}

func newStreamResponse(c net.Conn, chunked bool) *streamResponse {
	s := &streamResponse{conn: c, chunked: chunked}
	_, s.out = rawsys.Sides(c)
	return s
}

// begin writes the head, unless it was written before.
func (s *streamResponse) begin() {
	if !s.begun {
		s.raw(s.head())
	}
}

// head returns the head the first time, and then nothing.
func (s *streamResponse) head() []byte {
	if s.begun {
		return nil
	}
	s.begun = true
	s.status = cmp.Or(s.status, http.StatusOK)
	head := fmt.Sprintf("HTTP/1.1 %d %s\r\nContent-Type: application/x-ndjson\r\nCache-Control: no-store\r\n", s.status, http.StatusText(s.status))
	if s.chunked {
		head += "Transfer-Encoding: chunked\r\n"
	}
	return []byte(head + "Connection: close\r\n\r\n")
}

// frame returns the bytes that carry lines, after the head if that is still due.
func (s *streamResponse) frame(lines []byte) []byte {
	if !s.chunked {
		return append(s.head(), lines...)
	}
	return append(append(fmt.Appendf(s.head(), "%x\r\n", len(lines)), lines...), "\r\n"...)
}

func (s *streamResponse) write(lines []byte) { s.raw(s.frame(lines)) }

// end uses a single write. A proxy that is built on net/http can close the connection as soon as it has passed on
// the head, and then forwards only what arrived together with the head.
func (s *streamResponse) end(status int, lines []byte) {
	s.status = status
	b := s.frame(lines)
	if s.chunked {
		b = append(b, "0\r\n\r\n"...)
	}
	s.raw(b)
}

func (s *streamResponse) raw(b []byte) {
	if s.failed {
		return
	}
	_ = s.conn.SetWriteDeadline(time.Now().Add(resultTimeout)) // the write reports a closed connection
	_, err := s.out.Write(b)
	s.failed = err != nil
}

// heldResponse sends nothing before its end. Its methods do not wait until then.
type heldResponse struct {
	next     response
	buffers  *buffers
	blocks   [][]byte
	size     int64 // of the blocks
	reserved int64 // of buffers
	onFull   func()
}

// heldBlock is the size of a block of held results. One growing slice would need twice the memory.
const heldBlock = 32 << 10

// write keeps the lines even if there is no memory left for them, because their messages were published.
func (h *heldResponse) write(lines []byte) {
	for len(lines) > 0 {
		if len(h.blocks) == 0 || len(h.blocks[len(h.blocks)-1]) == heldBlock {
			h.addBlock()
		}
		last := &h.blocks[len(h.blocks)-1]
		n := min(len(lines), heldBlock-len(*last))
		*last, lines = append(*last, lines[:n]...), lines[n:]
	}
}

func (h *heldResponse) addBlock() {
	h.blocks = append(h.blocks, make([]byte, 0, heldBlock))
	h.size += heldBlock
	switch {
	case h.size <= bufferFree:
	case h.buffers.take(heldBlock):
		h.reserved += heldBlock
	default:
		h.onFull()
	}
}

func (h *heldResponse) end(status int, lines []byte) {
	if len(h.blocks) == 1 { // a short response takes one write
		h.next.end(status, append(h.blocks[0], lines...))
		return
	}
	for _, block := range h.blocks {
		h.next.write(block)
	}
	h.next.end(status, lines)
}

// close frees the memory.
func (h *heldResponse) close() {
	h.buffers.free(h.reserved)
	h.blocks, h.reserved = nil, 0
}
