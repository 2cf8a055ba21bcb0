package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"unicode/utf8"

	"github.com/pushfleet/pushfleet/internal/api/badjson"
	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/api/access"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/observe/conns"
)

// route is one method of one path, and the role that it takes on a listener where
// tokens or the peer say who asks.
type route struct {
	method, path string
	role         keeperapi.Role
	handler      http.Handler
}

func (a *API) routes() []route {
	const read, operate, admin = keeperapi.RoleRead, keeperapi.RoleOperate, keeperapi.RoleAdmin
	return []route{
		{"GET", "/v1/stats", read, a.answer(a.stats)},
		{"GET", "/v1/top", read, a.answer(a.top, "by", "window", "n", "where", "group_by", "group", "app", "protocol", "network", "client")},
		{"GET", "/v1/traffic", read, a.answer(a.traffic, "of")},
		{"GET", "/v1/timeline", read, a.answer(a.timeline, "max_age")},
		{"GET", "/v1/conns/{id}", read, a.answer(a.conn)},
		{"DELETE", "/v1/conns/{id}", operate, a.answer(a.kick)},
		{"GET", "/v1/conns/{id}/watch", read, a.handle(a.watch)},
		{"GET", "/v1/closed", read, a.answer(a.closed, "reason", "n", "socket", "group", "app", "protocol", "network", "client")},
		{"GET", "/v1/closed/feed", read, a.answer(a.closedFeed, "cursor", "user", "reason", "n", "socket", "group", "app", "protocol", "network", "client")},
		{"GET", "/v1/trace", read, a.handle(a.trace)},
		{"GET", "/v1/knobs", read, a.answer(a.knobs)},
		{"GET", "/v1/knobs/{name}", read, a.answer(a.knob)},
		{"PUT", "/v1/knobs/{name}", operate, a.answer(a.setKnob)},
		{"GET", "/v1/settings", read, a.answer(a.settings)},
		{"GET", "/v1/version", read, a.handle(a.version)},
		{"GET", "/metrics", read, a.handle(a.metrics)},
		{"GET", "/healthz", read, a.handle(a.healthz)},
		{"GET", "/readyz", read, a.handle(a.readyz)},
		{"GET", "/debug/pprof/{$}", read, a.handle(a.profiles)},
		{"GET", "/debug/pprof/{kind}", read, a.handle(a.profile)},
		{"GET", "/v1/rec", read, a.handle(a.rec)},
		{"GET", "/v1/rec/state", read, a.answer(a.recState)},
		{"GET", "/v1/rec/fields", read, a.answer(a.recFields)},
		{"GET", "/v1/rec/bundles", read, a.answer(a.recBundles)},
		{"GET", "/v1/rec/bundles/{id}", read, a.handle(a.recBundle)},
		{"POST", "/v1/upgrade", operate, a.handle(a.upgrade)},
		{"POST", "/v1/restart", operate, a.answer(a.restart)},
		{"POST", "/v1/check/grants", operate, a.answer(a.grantCheck)},
		{"POST", "/v1/impact/ack", operate, a.answer(a.acknowledge)},
		{"POST", "/v1/drain", operate, a.answer(a.drain)},
		{"GET", "/v1/drain", read, a.answer(a.draining)},
		{"DELETE", "/v1/drain", operate, a.answer(a.undrain)},
		{"GET", "/v1/tee", operate, a.handle(a.tee)},
		{"DELETE", "/v1/tee", operate, a.answer(a.stopTee, "id")},
		{"GET", "/v1/tee/secret", operate, a.answer(a.teeSecret)},
		{"GET", "/v1/resources", read, a.answer(a.resources)},
		{"GET", "/v1/tap", read, a.answer(a.tapStatus)},
		{"GET", "/v1/store/backup", admin, a.onStore(a.backupStore, "shard")},
		{"POST", "/v1/store/restore", admin, a.onStore(a.restoreStore, "shard")},
		{"POST", "/v1/store/import", admin, a.onStore(a.importPrefix, "revision")},
		{"POST", "/v1/store/resume", admin, a.onStore(a.resumeStore)},
		{"POST", "/v1/store/shrink", admin, a.onStore(a.shrinkStore)},
		{"GET", "/v1/last-values", admin, a.handle(a.exportLastValues)},
		{"POST", "/v1/last-values", admin, a.handle(a.importLastValues)},
		{"GET", "/v1/revocations", admin, a.handle(a.exportRevocations)},
		{"POST", "/v1/revocations", admin, a.handle(a.importRevocations)},
		{"POST", "/v1/probe", admin, a.handle(a.probe)},
		{"POST", "/v1/store/wipe", admin, a.handle(a.wipe)},
	}
}

// Register adds the routes of the admin API to mux. On their paths every other
// method is answered with 405, and paths that nobody has with 404.
func (a *API) Register(mux *http.ServeMux) {
	methods := map[string][]string{}
	for _, r := range a.routes() {
		mux.Handle(r.method+" "+r.path, a.allowed(r))
		methods[r.path] = append(methods[r.path], r.method)
	}
	for path, allowed := range methods {
		mux.Handle(path, a.handle(onlyMethods(allowed)))
	}
	mux.Handle("/", a.handle(nowhere))
}

// IsHealthPath reports whether a path is that of a health check or of the metrics, which need no credential.
func IsHealthPath(path string) bool {
	return path == "/healthz" || path == "/readyz" || path == "/metrics"
}

// RegisterHealth adds what balancers, kubelets and Prometheus ask, for all who
// reach the mux.
func (a *API) RegisterHealth(mux *http.ServeMux) {
	for _, r := range a.routes() {
		if IsHealthPath(r.path) {
			mux.Handle(r.method+" "+r.path, r.handler)
		}
	}
	mux.Handle("/", a.handle(func(_ http.ResponseWriter, r *http.Request) error {
		return refuse(http.StatusNotFound, "not_found", "this listener serves only GET /healthz, /readyz and /metrics")
	}))
}

// allowed serves those whose role is enough.
func (a *API) allowed(r route) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if err := access.From(req.Context()).NeedRole(r.role); err != nil {
			a.handle(func(http.ResponseWriter, *http.Request) error { return err }).ServeHTTP(w, req)
			return
		}
		r.handler.ServeHTTP(w, req)
	})
}

func nowhere(_ http.ResponseWriter, r *http.Request) error {
	return refuse(http.StatusNotFound, "not_found", "unknown path %.80s; docs/protocol.md lists the paths of the server API, and clients use the client listener", r.URL.Path)
}

func onlyMethods(allowed []string) handler {
	if slices.Contains(allowed, http.MethodGet) {
		allowed = append(allowed, http.MethodHead)
	}
	slices.Sort(allowed)
	list := strings.Join(allowed, ", ")
	return func(w http.ResponseWriter, r *http.Request) error {
		w.Header().Set("Allow", list)
		return refuse(http.StatusMethodNotAllowed, "method", "method %s is not allowed for this path; use %s", r.Method, list)
	}
}

// handler answers a request, or returns an error with nothing written.
type handler func(http.ResponseWriter, *http.Request) error

// results are the label values of pushd_admin_requests_total.
var results = []string{"ok", "invalid", "not_found", "conflict", "busy", "not_ready", "timeout", "failed"}

func requestsName(result string) string {
	return `pushd_admin_requests_total{result="` + result + `"}`
}

// handle counts what became of each request and writes its error.
func (a *API) handle(f handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Cache-Control", "no-store")
		h.Set("X-Content-Type-Options", "nosniff")
		result := "ok"
		if err := f(w, r); err != nil {
			result = a.fail(w, r, err)
		}
		a.requests.GetOrCreateCounter(requestsName(result)).Inc()
	})
}

// answer serves what f returns as JSON; nil is 204. f gets the parameters, of
// which there are no others than known. It runs within the limits of
// concurrency and time, the answer is sent after its place is free again, so that
// a slow reader holds none.
func (a *API) answer(f func(*http.Request, url.Values) (any, error), known ...string) http.Handler {
	bounded := func(r *http.Request) ([]byte, error) {
		q, err := query(r, known...)
		if err != nil {
			return nil, err
		}
		slots, err := a.admit(r)
		if err != nil {
			return nil, err
		}
		defer slots.leave()
		ctx, cancel := context.WithTimeout(r.Context(), a.c.Limits.Timeout.Get())
		defer cancel()
		v, err := f(r.WithContext(ctx), q)
		if v == nil || err != nil {
			return nil, err
		}
		b, err := json.Marshal(v)
		if err != nil {
			return nil, fmt.Errorf("encode response: %w", err)
		}
		return append(b, '\n'), nil
	}
	return a.handle(func(w http.ResponseWriter, r *http.Request) error {
		b, err := bounded(r)
		if err != nil {
			return err
		}
		if b == nil {
			w.WriteHeader(http.StatusNoContent)
			return nil
		}
		w.Header().Set("Content-Type", "application/json")
		w.Write(b)
		return nil
	})
}

// admit takes a slot for a query or a change. Unless there is an error, the caller must leave the limiter.
func (a *API) admit(r *http.Request) (*limiter, error) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return &a.changes, a.changes.enter(0)
	}
	err := a.work.enter(0)
	if err != nil && r.URL.Path == "/v1/stats" {
		return &a.reserve, a.reserve.enter(0)
	}
	return &a.work, err
}

// fail writes the error of a request and returns its word for the counter.
func (a *API) fail(w http.ResponseWriter, r *http.Request, err error) string {
	e := a.errorOf(err)
	if e.Status >= 500 && e.Code == "failed" {
		a.c.Log.Error("admin request", "method", r.Method, "path", r.URL.Path, "err", err)
	}
	if e.Code == "busy" {
		w.Header().Set("Retry-After", "1")
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(e.Status)
	b, _ := json.Marshal(e) // two strings
	w.Write(append(b, '\n'))
	return resultOf(e)
}

// errorOf puts any error in the form of the API.
func (a *API) errorOf(err error) *pushdapi.Error {
	if e, ok := errors.AsType[*pushdapi.Error](err); ok && e.Status >= 400 {
		return e
	}
	switch {
	case errors.Is(err, conns.ErrNotFound):
		return refuse(http.StatusNotFound, "not_found",
			"there is no such connection on %s; list open connections with pushctl top, or closed connections with pushctl closed", a.nodeName())
	case errors.Is(err, context.DeadlineExceeded):
		return refuse(http.StatusGatewayTimeout, "timeout",
			"no response within %s; an event loop may be stuck (see pushctl stats); raise %s to wait longer",
			a.c.Limits.Timeout.Get(), a.c.Limits.Timeout.Name())
	}
	return refuse(http.StatusInternalServerError, "failed", "%s; see the node's log", err)
}

func (a *API) nodeName() string {
	if a.c.Version.Node == "" {
		return "this node"
	}
	return a.c.Version.Node
}

func resultOf(e *pushdapi.Error) string {
	switch {
	case e.Status == http.StatusNotFound:
		return "not_found"
	case e.Status == http.StatusConflict:
		return "conflict"
	case e.Status < 500:
		return "invalid"
	case e.Code == "busy" || e.Code == "timeout" || e.Code == "not_ready":
		return e.Code
	}
	return "failed"
}

// refuse makes an error for the asker: code is one stable word, the message
// ends with what to do.
func refuse(status int, code, format string, args ...any) *pushdapi.Error {
	return &pushdapi.Error{Status: status, Code: code, Message: fmt.Sprintf(format, args...)}
}

// limiter admits at most as many at once as its knob says at the moment.
type limiter struct {
	n   atomic.Int64
	max *knob.Int
}

// enter admits one, spare above the bound; whoever is admitted calls leave.
func (l *limiter) enter(spare int64) error {
	bound := l.max.Get()
	if l.n.Add(1) > bound+spare {
		l.n.Add(-1)
		return busy("%d requests of this kind are in progress; retry in a second, or raise %s", bound, l.max.Name())
	}
	return nil
}

func (l *limiter) leave() { l.n.Add(-1) }

func busy(format string, args ...any) *pushdapi.Error {
	return refuse(http.StatusServiceUnavailable, "busy", format, args...)
}

// healthz says that the process answers; whether it should get connections is
// asked of readyz.
func (a *API) healthz(w http.ResponseWriter, _ *http.Request) error {
	text := "alive, ready\n"
	if err := a.c.Ready(); err != nil {
		text = "alive, not ready: " + err.Error() + "\n"
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	io.WriteString(w, text)
	return nil
}

func (a *API) readyz(w http.ResponseWriter, _ *http.Request) error {
	if err := a.c.Ready(); err != nil {
		return refuse(http.StatusServiceUnavailable, "not_ready", "%s; send new connections to another node", err)
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	io.WriteString(w, "ready\n")
	return nil
}

// version is not bounded: it costs nothing and clients ask it first.
func (a *API) version(w http.ResponseWriter, r *http.Request) error {
	if _, err := query(r); err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	v := a.c.Version
	if program, err := handover.Program(); err == nil {
		v.Replaced = new(!handover.Running(program))
	}
	json.NewEncoder(w).Encode(v) // strings only: fails when the reader is gone
	return nil
}

func list(words []string) string { return strings.Join(words, ", ") }

// BodyMax bounds the body of an admin request, in bytes.
const BodyMax = 64 << 10

// query reads the query of a request that knows only these parameters, each
// at most once.
func query(r *http.Request, known ...string) (url.Values, error) {
	q, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, badQuery("cannot read the query: %s", err)
	}
	for name, values := range q {
		if !slices.Contains(known, name) {
			if len(known) == 0 {
				return nil, badQuery("unknown parameter %q; this call has no parameters", name)
			}
			return nil, badQuery("unknown parameter %q; valid parameters are %s", name, strings.Join(known, ", "))
		}
		if len(values) > 1 {
			return nil, badQuery("parameter %s is given %d times; give it once", name, len(values))
		}
	}
	return q, nil
}

// number reads a parameter between 1 and most; 0 if it is not there.
func number(q url.Values, name string, most int) (int, error) {
	text := q.Get(name)
	if text == "" {
		return 0, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 || n > most {
		return 0, badQuery("%s=%q: expected a whole number from 1 to %d", name, text, most)
	}
	return n, nil
}

func badQuery(format string, args ...any) *pushdapi.Error {
	return refuse(http.StatusBadRequest, "bad_query", format, args...)
}

// body decodes one JSON object of known fields into the struct at v.
func body(r *http.Request, v any) error {
	b, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, BodyMax))
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return refuse(http.StatusRequestEntityTooLarge, "too_large", "the body is longer than %d bytes", BodyMax)
	} else if err != nil {
		return badBody("cannot read the body: %s", err)
	} else if !utf8.Valid(b) {
		return badBody("the body is not UTF-8; encode it as UTF-8")
	}
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return badJSON(err, v)
	}
	if _, err := d.Token(); err != io.EOF {
		return badBody("there is data after the JSON object; send one object only")
	}
	return nil
}

func badJSON(err error, v any) error {
	if _, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return badBody("%s", badjson.Explain(err))
	}
	if name, ok := strings.CutPrefix(err.Error(), "json: unknown field "); ok {
		return badBody("unknown field %s; valid fields are %s", name, strings.Join(fields(v), ", "))
	}
	if errors.Is(err, io.EOF) {
		return badBody("the body is empty; send a JSON object with %s", strings.Join(fields(v), ", "))
	}
	return badBody("the body is not JSON: %s", err)
}

// fields lists the JSON names of the struct at v.
func fields(v any) (names []string) {
	t := reflect.TypeOf(v).Elem()
	for i := range t.NumField() {
		name, _, _ := strings.Cut(t.Field(i).Tag.Get("json"), ",")
		names = append(names, name)
	}
	return names
}

func badBody(format string, args ...any) *pushdapi.Error {
	return refuse(http.StatusBadRequest, "bad_body", format, args...)
}
