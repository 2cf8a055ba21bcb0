// Package pusher is the back-end side of the Pusher Channels protocol: its HTTP API, its webhooks, and the file
// with the applications. Package pushd/gateway/protocol/pusher is the client side.
package pusher

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/pushd/api"
	"github.com/pushfleet/pushfleet/pushd/api/httpconn"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
	"github.com/pushfleet/pushfleet/pushd/meter/traffic"
)

// API serves the HTTP API. Its fields must not change after the first request.
type API struct {
	Apps   *pusher.Apps
	Broker *broker.Broker
	Others api.Others // nil if the node stands alone
	// Dropped returns the former nodes that may still have clients. It is set with Others.
	Dropped func() []string
}

// call is a request whose signature is valid.
type call struct {
	ctx   context.Context
	app   *pusher.App
	name  string // the channel or user in the path
	query url.Values
	body  []byte
}

// failure is a response other than 200.
type failure struct {
	status  int
	code    string
	message string
}

func (f *failure) Error() string { return f.message }

func badRequest(format string, args ...any) error {
	return &failure{http.StatusBadRequest, "bad_field", fmt.Sprintf(format, args...)}
}

// route is an operation below /apps/ID. A star in its path stands for a name.
type route struct {
	method, path string
	serve        func(*API, *call) (any, error)
}

var routes = []route{
	{http.MethodPost, "events", (*API).trigger},
	{http.MethodPost, "batch_events", (*API).triggerBatch},
	{http.MethodGet, "connections", (*API).countConnections},
	{http.MethodGet, "channels", (*API).listChannels},
	{http.MethodGet, "channels/*", (*API).showChannel},
	{http.MethodGet, "channels/*/users", (*API).listUsers},
	{http.MethodPost, "users/*/terminate_connections", (*API).terminate},
}

func (t *route) match(path string) (name string, ok bool) {
	before, after, named := strings.Cut(t.path, "*")
	if !named {
		return "", path == t.path
	}
	name, starts := strings.CutPrefix(path, before)
	name, ends := strings.CutSuffix(name, after)
	if !starts || !ends || name == "" || strings.Contains(name, "/") {
		return "", false
	}
	name, err := url.PathUnescape(name)
	return name, err == nil
}

// IsTrigger reports whether a path is that of a call that publishes.
func IsTrigger(path string) bool {
	return strings.Contains(path, "/apps/") && (strings.HasSuffix(path, "/events") || strings.HasSuffix(path, "/batch_events")) && !strings.HasPrefix(path, "/v1/")
}

// Wrap serves the paths [PREFIX]/apps/ID/…, whose requests carry their own signatures, and leaves all others,
// and everything below /v1/, to next.
func (a *API) Wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if len(a.Apps.All()) == 0 || strings.HasPrefix(r.URL.Path, "/v1/") || !strings.Contains(r.URL.EscapedPath(), "/apps/") {
			next.ServeHTTP(w, r)
			return
		}
		var c call
		result, err := a.serve(w, r, &c)
		if errors.Is(err, broker.ErrMoved) {
			httpconn.PutBack(w, r, c.body)
			return
		}
		respond(w, &c, result, err)
	})
}

func (a *API) serve(w http.ResponseWriter, r *http.Request, c *call) (result any, err error) {
	_, rest, _ := strings.Cut(r.URL.EscapedPath(), "/apps/")
	id, path, _ := strings.Cut(rest, "/")
	if c.ctx, c.app = r.Context(), a.Apps.ByID(id); c.app == nil {
		return nil, &failure{http.StatusNotFound, "not_found", "no application has this id: use the id in the node's configuration"}
	}
	if c.query, err = verify(c.app, r.Method, r.URL, time.Now()); err != nil { // first: a stranger's body takes no memory
		return nil, &failure{http.StatusUnauthorized, "signature", err.Error()}
	}
	limit := a.Broker.Knobs.BodyBytes.Get()
	if c.body, err = io.ReadAll(http.MaxBytesReader(w, r.Body, limit)); err != nil {
		if errors.Is(err, httpconn.ErrBusy) {
			return nil, err
		}
		if _, large := errors.AsType[*http.MaxBytesError](err); large {
			return nil, &failure{http.StatusRequestEntityTooLarge, "oversize", fmt.Sprintf("the body is larger than %d bytes; send less or raise the knob send.body_bytes_max", limit)}
		}
		return nil, badRequest("the body could not be read: %v", err)
	}
	if err := verifyBody(c.query, c.body); err != nil {
		return nil, &failure{http.StatusUnauthorized, "signature", err.Error()}
	}
	for _, t := range routes {
		var ok bool
		if c.name, ok = t.match(path); ok && r.Method == t.method {
			return t.serve(a, c)
		}
	}
	return nil, &failure{http.StatusNotFound, "not_found", "unknown endpoint: see docs/protocol/pusher.md for the supported endpoints"}
}

// callerName stands for an API token in the history and in pushctl top.
func callerName(app *pusher.App) string { return "(pusher " + app.Name + ")" }

func countRefusal(c *call, f *failure) {
	meter := traffic.From(c.ctx)
	switch {
	case c.app == nil:
		meter.Refused(traffic.NoToken, "not_found", "the Pusher API has no such application ID or endpoint")
	case f.code == "signature" && c.query == nil && !strings.HasPrefix(f.Error(), "auth_"): // it may quote the query
		meter.Refused(callerName(c.app), f.code, "")
	default:
		meter.Refused(callerName(c.app), f.code, f.Error())
	}
}

func respond(w http.ResponseWriter, c *call, result any, err error) {
	w.Header().Set("Content-Type", "application/json")
	if err != nil {
		f, ok := errors.AsType[*failure](err)
		if !ok {
			f = &failure{http.StatusServiceUnavailable, "unavailable", err.Error()}
		}
		countRefusal(c, f)
		if f.status == http.StatusServiceUnavailable || f.status == http.StatusTooManyRequests {
			w.Header().Set("Retry-After", "1")
		}
		w.WriteHeader(f.status)
		result = map[string]string{"code": f.code, "error": f.message}
	}
	body, _ := json.Marshal(result) // strings, numbers and maps of them
	_, _ = w.Write(body)            // a failure means that the caller is gone
}
