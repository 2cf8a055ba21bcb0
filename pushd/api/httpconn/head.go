package httpconn

import (
	"bufio"
	"bytes"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// head is the head of the last request that was answered directly. Most clients repeat it, apart from the length
// of the body, so it is parsed only when it changes.
type head struct {
	request *http.Request // nil if there is none
	size    int           // of the current head
	// The text before and after the value of Content-Length.
	before, after []byte
	// repeat answers requests with this head; see Response.Repeat.
	repeat func(now time.Time, body []byte) bool

	source bytes.Reader
	reader *bufio.Reader
}

const (
	version    = " HTTP/1.1\r\n"
	headEnd    = "\r\n\r\n"
	lengthName = "\r\ncontent-length: "
)

// next looks at the request at the start of b. direct is false if net/http must read it, which includes every
// unusual or invalid request. Otherwise size is the length of head and body, or 0 if the head is incomplete.
func (h *head) next(b []byte, posts, gets func(path string) bool) (size int, direct bool) {
	length, same := h.sameAs(b)
	if !same {
		method, allowed := "POST ", posts
		if gets != nil && bytes.HasPrefix(b, []byte("G")) {
			method, allowed = "GET ", gets
		}
		line, complete := firstLine(b)
		switch {
		case !bytes.HasPrefix(b, []byte(method)[:min(len(b), len(method))]):
			return 0, false
		case complete && !allowedLine(line[len(method):], allowed):
			return 0, false
		}
		end := bytes.Index(b, []byte(headEnd))
		if end < 0 {
			return 0, len(b) < bufferMax && onlyCRLF(b)
		}
		if !h.parse(b[:end+len(headEnd)]) {
			return 0, false
		}
		length = int(h.request.ContentLength)
	}
	return h.size + length, length <= bufferMax-h.size
}

func firstLine(b []byte) (line []byte, complete bool) {
	end := bytes.IndexByte(b, '\n')
	return b[:end+1], end >= 0
}

// allowedLine takes a request line without its method.
func allowedLine(line []byte, allowed func(path string) bool) bool {
	target, ok := bytes.CutSuffix(line, []byte(version))
	path, _, _ := bytes.Cut(target, []byte("?"))
	return ok && bytes.HasPrefix(path, []byte("/")) && allowed(string(path))
}

// onlyCRLF reports whether every line of b ends with CR LF.
func onlyCRLF(b []byte) bool { return bytes.Count(b, []byte("\n")) == bytes.Count(b, []byte("\r\n")) }

// sameAs reports whether b starts with the previous head, apart from the length that it returns.
func (h *head) sameAs(b []byte) (length int, same bool) {
	if h.request == nil || h.request.Method == http.MethodGet || !bytes.HasPrefix(b, h.before) {
		return 0, false
	}
	length, digits := number(b[len(h.before):])
	if digits == 0 || !bytes.HasPrefix(b[len(h.before)+digits:], h.after) {
		return 0, false
	}
	h.size = len(h.before) + digits + len(h.after)
	return length, true
}

// number reads up to nine digits without a leading zero.
func number(b []byte) (n, digits int) {
	for ; digits < min(len(b), 9) && b[digits] >= '0' && b[digits] <= '9' && b[0] != '0'; digits++ {
		n = 10*n + int(b[digits]-'0')
	}
	return n, digits
}

// parse reads a whole head with the parser of net/http, and adds the checks of its server in a stricter form.
func (h *head) parse(text []byte) bool {
	h.request, h.repeat = nil, nil
	if h.source.Reset(text); h.reader == nil {
		h.reader = bufio.NewReader(nil)
	}
	h.reader.Reset(&h.source)
	r, err := http.ReadRequest(h.reader)
	h.source.Reset(nil) // or it would keep a replaced buffer alive
	if err != nil || !onlyCRLF(text) || !plainHost(r.Host) || r.Close || r.TransferEncoding != nil || r.ContentLength > bufferMax {
		return false
	}
	for name := range r.Header {
		if name == "Expect" || name == "Upgrade" || strings.Contains(name, " ") {
			return false
		}
	}
	switch isGet := r.Method == http.MethodGet; {
	case isGet != (r.ContentLength == 0):
		return false
	case isGet:
		h.request, h.size = r, len(text)
		return true
	}
	lower := bytes.Clone(text)
	for i, c := range lower { // bytes.ToLower may change the length
		if c >= 'A' && c <= 'Z' {
			lower[i] += 'a' - 'A'
		}
	}
	at := bytes.Index(lower, []byte(lengthName)) + len(lengthName)
	value := strconv.FormatInt(r.ContentLength, 10)
	if at < len(lengthName) || bytes.Count(lower, []byte("\r\ncontent-length")) != 1 || !bytes.HasPrefix(text[at:], []byte(value+"\r\n")) {
		return false
	}
	h.request, h.size = r, len(text)
	h.before, h.after = append(h.before[:0], text[:at]...), append(h.after[:0], text[at+len(value):]...)
	return true
}

func plainHost(host string) bool {
	return host != "" && !strings.ContainsFunc(host, func(c rune) bool {
		return !(c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || strings.ContainsRune(".-_:[]", c))
	})
}
