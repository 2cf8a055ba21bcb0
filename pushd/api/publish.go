package api

import (
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/access"
)

// discardMax limits the bytes of an unpublished body that are read, so that its sender gets to read the response.
const discardMax = 64 << 20

// publishOptions are the settings of one POST /v1/publish.
type publishOptions struct {
	wait   time.Duration
	each   bool // ?results=each
	allBad bool // ?results=refused
	live   bool // the response may begin before the body has ended
}

// summarizes reports whether the publisher reads no results before the last one, so that the status can describe the
// whole request.
func (o *publishOptions) summarizes() bool { return !o.live && !o.each && !o.allBad }

// servePublish publishes one message per line.
//
// A proxy that is built on net/http, such as Caddy or Traefik, discards pieces of the body that it is still forwarding
// as soon as it passes on the head of the response. The remaining pieces can join into valid messages. Such a proxy
// need not add any header. So unless the publisher asks for a live stream, no line is published that was read after the
// response began.
func (p *Server) servePublish(w http.ResponseWriter, r *http.Request) {
	o, err := p.publishOptionsOf(r)
	if err != nil {
		skipBody(w, r)
		access.Refuse(w, err)
		return
	}
	switch size := r.ContentLength; {
	case size >= 0 && size <= bufferFree:
		p.serveBatch(w, r, o)
	case size > 0 && o.each && p.buffers.take(size): // the lines wait for their outcomes, so held results could be very late
		defer p.buffers.free(size)
		p.serveBatch(w, r, o)
	default:
		p.serveStream(w, r, o)
	}
}

func (p *Server) publishOptionsOf(r *http.Request) (o publishOptions, err error) {
	o.wait, err = p.waitFor(r)
	if err != nil {
		return o, &pushdapi.Error{Status: http.StatusBadRequest, Code: "bad_wait",
			Message: err.Error()}
	}
	query := r.URL.Query()
	results, live := query.Get("results"), query.Get("live")
	switch {
	case results != "" && results != "each" && results != "refused":
		return o, &pushdapi.Error{Status: http.StatusBadRequest, Code: "bad_results",
			Message: fmt.Sprintf("results=%.40s: use each or refused, or omit the parameter to get only counts", results)}
	case live != "" && live != "0" && live != "1":
		return o, &pushdapi.Error{Status: http.StatusBadRequest, Code: "bad_results",
			Message: fmt.Sprintf("live=%.40s: use 0 or 1, or omit the parameter", live)}
	case !r.ProtoAtLeast(1, 1) && r.Header["Content-Length"] == nil:
		return o, &pushdapi.Error{Status: http.StatusHTTPVersionNotSupported, Code: "http_version",
			Message: "a publish stream without a Content-Length needs HTTP/1.1; use it, or POST /v1/send"}
	}
	o.each, o.allBad = results == "each", results == "refused"
	o.live = r.ContentLength < 0 && live == "1"
	return o, nil
}

// skipBody prepares a refusal. A proxy that cannot send the whole body may report an error of its own instead.
func skipBody(w http.ResponseWriter, r *http.Request) {
	if r.ContentLength < 0 || r.ContentLength > discardMax || r.Header.Get("Expect") != "" {
		w.Header().Set("Connection", "close") // or net/http would wait for the body
		return
	}
	_, _ = io.Copy(io.Discard, r.Body) // after an error, net/http closes the connection
}
