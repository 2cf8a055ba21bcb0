package wire

import (
	"bufio"
	"bytes"
	"iter"
	"net/http"
	"net/url"
	"strings"
)

// requestHead is the request line and the header fields of a client's request.
type requestHead struct {
	method       string
	path, query  string
	parsed       *url.URL // nil if path and query are the whole target
	major, minor int
	host         string
	length       int64 // of the body; -1 if it is chunked
	chunked      bool
	fields       fields // without Host
}

func (h *requestHead) url() *url.URL {
	if h.parsed != nil {
		return h.parsed
	}
	return &url.URL{Path: h.path, RawQuery: h.query}
}

type field struct{ name, value string }

// fields is a list and not an http.Header, because building the map was a tenth of the cost of a connection.
type fields []field

// commonFields is more than the number of fields that a browser and a proxy send.
const commonFields = 32

// all returns the values of the fields with a name, in any case.
func (f fields) all(name string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for i := range f {
			if sameName(f[i].name, name) && !yield(f[i].value) {
				return
			}
		}
	}
}

func sameName(a, b string) bool { return len(a) == len(b) && (a == b || strings.EqualFold(a, b)) }

// get returns the first value with a name, or "".
func (f fields) get(name string) string {
	for value := range f.all(name) {
		return value
	}
	return ""
}

// only returns the value of a field that occurs exactly once, and otherwise "".
func (f fields) only(name string) (found string) {
	count := 0
	for value := range f.all(name) {
		found = value
		count++
	}
	if count != 1 {
		return ""
	}
	return found
}

// parseHead reads a complete head, and appends its fields to room. No error repeats what the client sent, which
// may be a part of a token: errors go into logs and lists.
func parseHead(head []byte, room fields) (requestHead, *HTTPError) {
	if h, ok := parsePlainHead(head, room); ok {
		return h, nil
	}
	return parseAnyHead(head, room)
}

// parsePlainHead reads an ordinary GET request without a body. It returns false for everything else, including
// every invalid head, so that only net/http decides the unusual cases.
func parsePlainHead(head []byte, room fields) (h requestHead, ok bool) {
	line, rest, _ := bytes.Cut(head, []byte("\r\n"))
	line, isGet := bytes.CutPrefix(line, []byte("GET "))
	line, isCurrent := bytes.CutSuffix(line, []byte(" HTTP/1.1"))
	if !isGet || !isCurrent || !bytes.HasPrefix(line, []byte("/")) {
		return h, false
	}
	h = requestHead{method: http.MethodGet, major: 1, minor: 1, fields: room}
	// The target is copied apart from the fields, because names from the query can outlive the request.
	var hasQuery bool
	h.path, h.query, hasQuery = strings.Cut(string(line), "?")
	if !consistsOf(h.path, inPath) || !consistsOf(h.query, inQuery) || hasQuery && h.query == "" {
		return h, false
	}
	for text := string(rest); text != "\r\n"; {
		var line string
		line, text, ok = strings.Cut(text, "\r\n")
		name, value, hasColon := strings.Cut(line, ":")
		if !ok || !hasColon || name == "" || !consistsOf(name, inToken) || !consistsOf(value, inValue) {
			return h, false
		}
		switch value = strings.TrimSpace(value); {
		case sameName(name, "Content-Length") || sameName(name, "Transfer-Encoding"):
			return h, false
		case !sameName(name, "Host"):
			h.fields = append(h.fields, field{name, value})
		case h.host != "" || value == "":
			return h, false
		default:
			h.host = value
		}
	}
	return h, true
}

// Classes of ASCII characters.
const (
	inToken = iota // tchar of RFC 9110 section 5.6.2
	inPath         // characters that are the same when percent-encoded
	inQuery
	inValue
)

func consistsOf(s string, class int) bool {
	for _, c := range []byte(s) {
		var ok bool
		switch {
		case class == inValue:
			ok = ' ' <= c && c <= '~'
		case class == inQuery:
			ok = ' ' < c && c <= '~'
		case 'a' <= c|0x20 && c|0x20 <= 'z' || '0' <= c && c <= '9' || c == '-' || c == '.' || c == '_':
			ok = true
		case class == inPath:
			ok = c == '/'
		default:
			ok = strings.IndexByte("!#$%&'*+^`|~", c) >= 0
		}
		if !ok {
			return false
		}
	}
	return true
}

// parseAnyHead reads a head with the parser of net/http, and adds the checks of its server in a stricter form.
func parseAnyHead(head []byte, room fields) (h requestHead, _ *HTTPError) {
	if !cleanLines(head) {
		return h, bad("bad_head", "the request head has a folded line, a bare CR or LF, or a NUL: end each header with CRLF")
	}
	if bytes.HasPrefix(head, []byte("PROXY TCP")) {
		return h, bad("bad_head", "this port does not expect the PROXY protocol: turn it off in the proxy")
	}
	if line, _, _ := bytes.Cut(head, []byte("\r\n")); bytes.Count(line, []byte(" ")) > 2 {
		return h, bad("bad_head", "the request line has a space in its URL: percent-encode it")
	}
	r, err := http.ReadRequest(bufio.NewReaderSize(bytes.NewReader(head), len(head)))
	if err != nil {
		return h, bad("bad_head", "cannot parse the request headers: send a well-formed HTTP/1.1 request")
	}
	h = requestHead{method: r.Method, path: r.URL.Path, query: r.URL.RawQuery, parsed: r.URL, major: r.ProtoMajor, minor: r.ProtoMinor,
		host: r.Host, length: r.ContentLength, chunked: r.TransferEncoding != nil, fields: room}
	if r.URL.Host != "" && !bytes.Contains(bytes.ToLower(head), []byte("\r\nhost:")) {
		h.host = "" // a URL with a host does not replace the header
	}
	if h.chunked && bytes.Contains(bytes.ToLower(head), []byte("\r\ncontent-length:")) {
		h.fields = append(h.fields, field{"Connection", "close"}) // RFC 9112 section 6.1
	}
	for name, values := range r.Header {
		// Proxies disagree about a name with a space before the colon, as in "Content-Length : 5".
		if !consistsOf(name, inToken) {
			return h, bad("bad_head", "a header name has invalid characters: send a well-formed HTTP/1.1 request")
		}
		for _, value := range values {
			h.fields = append(h.fields, field{name, value})
		}
	}
	return h, nil
}

// cleanLines holds the head to what every HTTP parser on the way reads alike:
// lines that end in CRLF, no other CR or LF, no NUL, and no header folded over
// two lines (RFC 9112 sections 2.2 and 5.2).
func cleanLines(head []byte) bool {
	for i, c := range head {
		switch c {
		case 0:
			return false
		case '\r':
			if i+1 == len(head) || head[i+1] != '\n' {
				return false
			}
		case '\n':
			if i == 0 || head[i-1] != '\r' || i+1 < len(head) && (head[i+1] == ' ' || head[i+1] == '\t') {
				return false
			}
		}
	}
	return true
}
