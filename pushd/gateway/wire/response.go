package wire

import (
	"cmp"
	"net/http"
	"strconv"
)

// AppendOK appends the head of a 200 response with a chunked body. The headers
// tell caches and proxies in front to pass each chunk on at once; there is no
// Date, because a codec has no clock. The connection is kept after the body
// only if keep is set.
func AppendOK(dst []byte, r *Request, contentType string, keep bool) []byte {
	dst = append(dst, "HTTP/1.1 200 OK\r\nContent-Type: "...)
	dst = append(dst, contentType...)
	dst = append(dst, "\r\nCache-Control: no-cache, no-transform\r\nX-Accel-Buffering: no\r\nTransfer-Encoding: chunked\r\nConnection: "...)
	if keep {
		dst = append(dst, "keep-alive\r\n"...)
	} else {
		dst = append(dst, "close\r\n"...)
	}
	return append(appendAllowOrigin(dst, r.AllowOrigin), "\r\n"...)
}

// AppendPreflight appends the whole answer to a CORS preflight. A browser
// sends one before a fetch with headers of its own, of which any is allowed; a
// plain EventSource or WebSocket needs none. If r.AllowOrigin is empty the
// browser will refuse the request that was to follow.
func AppendPreflight(dst []byte, r *Request) []byte {
	dst = append(dst, "HTTP/1.1 204 No Content\r\nConnection: close\r\n"...)
	if r.AllowOrigin != "" {
		dst = append(dst, "Access-Control-Allow-Methods: GET\r\nAccess-Control-Allow-Headers: "...)
		dst = append(dst, cmp.Or(r.askedHeaders, "Authorization, Last-Event-ID")...)
		dst = append(dst, "\r\nAccess-Control-Max-Age: 7200\r\n"...)
	}
	return append(appendAllowOrigin(dst, r.AllowOrigin), "\r\n"...)
}

func appendAllowOrigin(dst []byte, origin string) []byte {
	if origin == "" {
		return dst
	}
	dst = append(append(dst, "Access-Control-Allow-Origin: "...), origin...)
	if origin != "*" { // for any page a browser refuses credentials itself
		dst = append(dst, "\r\nAccess-Control-Allow-Credentials: true\r\nVary: Origin"...)
	}
	return append(dst, "\r\n"...)
}

// HTTPError refuses a request before it has become a session.
type HTTPError struct {
	Status  int    // HTTP status
	Code    string // one word, stable
	Message string // says what to do

	RetryAfter int   // seconds; 0 says nothing
	RetryMS    int64 // the same in the body, which a page of another origin can read too
}

func (e *HTTPError) Error() string { return e.Message }

// AppendHTTPError appends the whole response for e, which ends the connection;
// r is what was read of the request, nil for nothing. Its body is
// {"code":…,"error":…}, as the server API's errors are. Without its origin in
// r.AllowOrigin a page cannot read it, and takes a token that has expired for a
// node that is down.
func AppendHTTPError(dst []byte, e *HTTPError, r *Request) []byte {
	if r == nil {
		r = &Request{}
	}
	body := AppendString([]byte(`{"code":`), e.Code)
	body = AppendString(append(body, `,"error":`...), e.Message)
	if e.RetryMS > 0 {
		body = strconv.AppendInt(append(body, `,"retry_ms":`...), e.RetryMS, 10)
	}
	body = append(body, "}\n"...)

	return appendAnswer(dst, e, r, body)
}

// AppendJSON appends a whole response of status 200, which ends the connection.
func AppendJSON(dst []byte, r *Request, body []byte) []byte {
	return appendAnswer(dst, &HTTPError{Status: http.StatusOK}, r, body)
}

func appendAnswer(dst []byte, e *HTTPError, r *Request, body []byte) []byte {
	dst = strconv.AppendInt(append(dst, "HTTP/1.1 "...), int64(e.Status), 10)
	dst = append(append(dst, ' '), http.StatusText(e.Status)...)
	dst = append(append(dst, "\r\n"...), errorHeaders(e.Status)...)
	if e.RetryAfter > 0 {
		dst = append(strconv.AppendInt(append(dst, "Retry-After: "...), int64(e.RetryAfter), 10), "\r\n"...)
	}
	dst = appendAllowOrigin(dst, r.AllowOrigin)
	dst = append(dst, "Content-Type: application/json\r\nCache-Control: no-store\r\nContent-Length: "...)
	dst = strconv.AppendInt(dst, int64(len(body)), 10)
	dst = append(dst, "\r\n\r\n"...)
	if r.head {
		return dst
	}
	return append(dst, body...)
}

// errorHeaders are the headers that RFC 9110 and RFC 6455 demand with a status.
func errorHeaders(status int) string {
	switch status {
	case http.StatusUnauthorized:
		return "Connection: close\r\nWWW-Authenticate: Bearer\r\n"
	case http.StatusMethodNotAllowed:
		return "Connection: close\r\nAllow: GET\r\n"
	case http.StatusUpgradeRequired:
		return "Connection: close, Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
	}
	return "Connection: close\r\n"
}
