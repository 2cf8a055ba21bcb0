// Package api serves a keeper's HTTP API: it knows who asks and what he may,
// sends to the leader what only the leader can answer, turns what people write
// into commands, and has nodes asked before a commit.
package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/pushfleet/pushfleet/internal/api/badjson"
	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
	"github.com/pushfleet/pushfleet/internal/metrics/hist"
	"github.com/pushfleet/pushfleet/internal/metrics/prom"
	"github.com/pushfleet/pushfleet/keeper/acme"
	"github.com/pushfleet/pushfleet/keeper/nodes"
	"github.com/pushfleet/pushfleet/keeper/state"
	"github.com/pushfleet/pushfleet/keeper/store"
	"github.com/pushfleet/pushfleet/keeper/trust"
	"github.com/pushfleet/pushfleet/keeper/watch"
)

// Member is what the API needs of the member it belongs to.
type Member interface {
	Status() keeperapi.Status
	// Leads tells whether this member leads.
	Leads() bool
	// Linearize returns once the state holds all that was acknowledged
	// anywhere before; an *Error of not_leader or no_leader otherwise.
	Linearize(context.Context) error
	// Propose commits a command and stamps its time. Errors are *Error.
	Propose(context.Context, state.Command) (keeperapi.Result, error)
	// DialLeader opens a stream to the leader's API.
	DialLeader(context.Context) (net.Conn, error)
	Remove(ctx context.Context, id string) error
	Transfer(ctx context.Context, id string) error
	Snapshot(context.Context) error
}

// Config is what a Server needs; it does not change.
type Config struct {
	Member    Member
	Advertise string // where nodes reach this member's API
	State     *state.State
	Hub       *watch.Hub
	Sessions  *nodes.Sessions
	Trust     *trust.Service
	ACME      *acme.Manager
	Now       func() keeperapi.Time
	// Stats and Proposals, the time from proposing a command to its answer, are of
	// the member, for metrics.
	Stats     func() store.Stats
	Proposals func() *hist.Log
	Timeline  *timeline.Log
	Log       *slog.Logger
}

// Server answers requests. Its handlers may run on any goroutine.
type Server struct {
	cfg      Config
	forward  http.Handler
	link     *http.Transport // to the leader
	place    place
	changes  chan struct{} // one per change under way
	watchers atomic.Int64
	requests requests
	floor    prom.Floor      // of the page of /metrics
	began    time.Time       // a start that trembles looks like restarts
	ctx      context.Context // ends streams
	end      context.CancelFunc

	proposing sync.RWMutex // see propose
}

// Bounds of one member.
const (
	changesMax  = 256
	watchersMax = 10_000
	bodyMax     = 4 << 20 // bytes
	readWait    = 5 * time.Second
	changeWait  = 10 * time.Second // beside what the asker waits for nodes
)

// New returns a server; Close ends its streams.
func New(cfg Config) *Server {
	if cfg.Timeline == nil {
		cfg.Timeline = timeline.NewLog(cfg.Log)
	}
	s := &Server{cfg: cfg, changes: make(chan struct{}, changesMax), requests: newRequests(), began: time.Now()}
	s.ctx, s.end = context.WithCancel(context.Background())
	s.link = newLink(cfg.Member)
	s.forward = newForward(s.link, cfg.Log)
	return s
}

// Close ends watches and sessions.
func (s *Server) Close() {
	s.end()
	s.link.CloseIdleConnections()
}

// Watchers returns how many streams of GET /v1/watch are open.
func (s *Server) Watchers() int { return int(s.watchers.Load()) }

// route is one method of one path.
type route struct {
	method, path string
	role         keeperapi.Role // that it takes; "" for everybody
	serve        handler
}

// handler answers a request, or returns an error with nothing written.
type handler func(w http.ResponseWriter, r *http.Request, who identity) error

func (s *Server) routes() []route {
	const read, operate, admin = keeperapi.RoleRead, keeperapi.RoleOperate, keeperapi.RoleAdmin
	return []route{
		{"GET", "/healthz", "", s.healthz},
		{"GET", "/readyz", "", s.readyz},
		{"GET", "/metrics", read, s.metrics},
		{"GET", "/v1/status", read, s.status},
		{"GET", "/v1/where", read, s.where},
		{"GET", "/v1/whoami", read, s.whoami},
		{"GET", "/v1/knobs", read, s.linear(s.knobs)},
		{"GET", "/v1/knobs/{name}", read, s.linear(s.knob)},
		{"GET", "/v1/knobs/{name}/history", read, s.linear(s.history)},
		{"GET", "/v1/knobs/{name}/explain", read, s.linear(s.explain)},
		{"GET", "/v1/config", read, s.linear(s.config)},
		{"GET", "/v1/config/documents/{id}", read, s.linear(s.document)},
		{"GET", "/v1/config/documents/{id}/template", read, s.linear(s.template)},
		{"POST", "/v1/config/documents", admin, taking(s, s.putDocument)},
		{"POST", "/v1/domains", admin, taking(s, s.changeDomains)},
		{"POST", "/v1/config/export", admin, taking(s, s.exportDocuments)},
		{"GET", "/v1/freezes", read, s.linear(s.freezes)},
		{"GET", "/v1/rollouts", read, s.linear(s.rollouts)},
		{"GET", "/v1/rollouts/{id}", read, s.linear(s.rollout)},
		{"GET", "/v1/nodes", read, s.linear(s.nodes)},
		{"GET", "/v1/stopped", read, s.linear(s.stopped)},
		{"GET", "/v1/nodes/{id}/knobs", read, s.linear(s.held)},
		{"GET", "/v1/audit", read, s.linear(s.audit)},
		{"GET", "/v1/timeline", read, s.timeline},
		{"GET", "/v1/limits", read, s.linear(s.limits)},
		{"GET", "/v1/tokens", admin, s.linear(s.tokens)},
		{"GET", "/v1/watch", read, s.watch},
		{"GET", "/v1/session", operate, s.session},
		{"POST", "/v1/txn", operate, taking(s, s.txn)},
		{"POST", "/v1/rollback", operate, taking(s, s.rollback)},
		{"POST", "/v1/undo", operate, taking(s, s.undo)},
		{"POST", "/v1/freeze", operate, taking(s, s.freeze)},
		{"POST", "/v1/rollouts", operate, taking(s, s.startRollout)},
		{"POST", "/v1/rollouts/{id}/advance", operate, taking(s, s.moveRollout(state.OpRolloutAdvance))},
		{"POST", "/v1/rollouts/{id}/abort", operate, taking(s, s.moveRollout(state.OpRolloutAbort))},
		{"DELETE", "/v1/nodes/{id}", operate, s.leader(s.forgetNode)},
		{"POST", "/v1/nodes/{id}/remove", admin, taking(s, s.removeNode)},
		{"POST", "/v1/nodes/{id}/handover", admin, taking(s, s.handOver)},
		{"POST", "/v1/nodes/{id}/leaving", admin, taking(s, s.beginRemoval)},
		{"DELETE", "/v1/nodes/{id}/leaving", admin, s.leader(s.cancelRemoval)},
		{"GET", "/v1/trust", read, s.linear(s.trust)},
		{"POST", "/v1/invitations", admin, taking(s, s.invite)},
		{"GET", "/v1/invitations", admin, s.linear(s.joinTokens)},
		{"DELETE", "/v1/invitations/{id}", admin, s.leader(s.revokeJoinToken)},
		{"POST", "/v1/rotate", admin, taking(s, s.rotate)},
		{"GET", "/v1/placement", read, s.linear(s.placement)},
		{"POST", "/v1/placement", admin, taking(s, s.changePlacement)},
		{"GET", "/v1/stores", read, s.linear(s.stores)},
		{"POST", "/v1/stores", admin, taking(s, s.changeStores)},
		{"POST", "/v1/enroll", "", s.enroll}, // a join token is in the body
		{"POST", "/v1/renew", "", s.renew},   // a host's token is in the body
		{"POST", "/v1/replaced", "", s.replaced},
		{"POST", "/v1/restored", "", s.restored},
		{"POST", "/v1/tokens", admin, taking(s, s.setToken)},
		{"PUT", "/v1/limits", admin, taking(s, s.setLimits)},
		{"GET", "/v1/export", admin, s.export},
		{"GET", "/v1/backup", admin, s.linear(s.backup)},
		{"POST", "/v1/restore", admin, taking(s, s.restore)},
		{"DELETE", "/v1/members/{id}", admin, s.leader(s.removeMember)},
		{"POST", "/v1/transfer", admin, taking(s, s.transfer)},
		{"POST", "/v1/snapshot", admin, s.snapshot},
	}
}

// Handler serves the API.
func (s *Server) Handler() http.Handler {
	mux := http.NewServeMux()
	methods := map[string][]string{}
	for _, r := range s.routes() {
		mux.Handle(r.method+" "+r.path, s.guarded(r))
		methods[r.path] = append(methods[r.path], r.method)
	}
	for path, allowed := range methods {
		slices.Sort(allowed)
		mux.Handle(path, s.answered(func(w http.ResponseWriter, r *http.Request) error {
			w.Header().Set("Allow", strings.Join(allowed, ", "))
			return refuse(keeperapi.CodeMethod, "method %s is not allowed for this path; use %s", r.Method, strings.Join(allowed, ", "))
		}))
	}
	mux.Handle("/", s.answered(func(_ http.ResponseWriter, r *http.Request) error {
		return refuse(keeperapi.CodeNotFound, "unknown path %s; see docs/keeper-api.md", r.URL.Path)
	}))
	// Without it any web page could have a browser on this machine turn knobs.
	pages := http.NewCrossOriginProtection()
	pages.SetDenyHandler(s.answered(func(http.ResponseWriter, *http.Request) error {
		return refuse(keeperapi.CodeCrossOrigin, "requests from web pages are not allowed; use pushctl or another API client")
	}))
	return pages.Handler(mux)
}

// guarded lets in who may.
func (s *Server) guarded(r route) http.Handler {
	return s.answered(func(w http.ResponseWriter, req *http.Request) error {
		if r.role == "" {
			return r.serve(w, req, identity{})
		}
		who, err := s.identify(req, r.role)
		if err != nil {
			return err
		}
		if who.Host != "" {
			if r.path != "/v1/session" && r.path != "/v1/whoami" {
				return refuse(keeperapi.CodeRole, "the token of the host %s is valid only for its node's session: use an API token (pushctl keeper tokens add)", who.Host)
			}
		} else if !who.Role.Allows(r.role) {
			return refuse(keeperapi.CodeRole, "%s has role %s, but this call needs %s: use a token with that role (pushctl keeper tokens add)", who.Who, who.Role, r.role)
		}
		return r.serve(w, req, who)
	})
}

// linear serves a read here if the asker takes what may be old or this member
// leads, and has the leader serve it otherwise.
func (s *Server) linear(f func(*http.Request) (any, error)) handler {
	return func(w http.ResponseWriter, r *http.Request, who identity) error {
		ctx, cancel := context.WithTimeout(r.Context(), readWait)
		defer cancel()
		if r.URL.Query().Get("stale") == "" {
			if !s.cfg.Member.Leads() {
				return s.pass(w, r, who)
			}
			if err := s.cfg.Member.Linearize(ctx); err != nil {
				return err
			}
		}
		v, err := f(r.WithContext(ctx))
		if err != nil {
			return err
		}
		return writeJSON(w, v)
	}
}

// leader serves a change here if this member leads, and has the leader serve
// it otherwise. What is judged is the state of now: a leader that is new has
// perhaps not carried out all that was committed.
func (s *Server) leader(f func(context.Context, *http.Request, identity) (any, error)) handler {
	return func(w http.ResponseWriter, r *http.Request, who identity) error {
		if !s.cfg.Member.Leads() {
			return s.pass(w, r, who)
		}
		select {
		case s.changes <- struct{}{}:
			defer func() { <-s.changes }()
		default:
			return refuse(keeperapi.CodeBusy, "%d changes are already in progress; try again", changesMax)
		}
		ctx, cancel := context.WithTimeout(r.Context(), changeWait+keeperapi.WaitMaxMS*time.Millisecond)
		defer cancel()
		if err := s.cfg.Member.Linearize(ctx); err != nil {
			return err
		}
		v, err := f(ctx, r, who)
		if err != nil {
			return err
		}
		return writeJSON(w, v)
	}
}

// taking is leader for a change that has a body.
func taking[T any](s *Server, f func(context.Context, *http.Request, identity, *T) (any, error)) handler {
	return s.leader(func(ctx context.Context, r *http.Request, who identity) (any, error) {
		b, err := body[T](r)
		if err != nil {
			return nil, err
		}
		return f(ctx, r, who, b)
	})
}

// answered writes the error that a handler returns.
func (s *Server) answered(f func(http.ResponseWriter, *http.Request) error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		if e, _ := r.Context().Value(entryKey{}).(entry); e.via == ViaMember && !s.cfg.Member.Leads() {
			w.Header().Set("Connection", "close") // or a busy member would keep asking its former leader
		}
		err := f(w, r)
		if err == nil {
			s.requests.count(resultOK)
			return
		}
		e := errorOf(err)
		s.requests.count(string(e.Code))
		if e.Code == keeperapi.CodeFailed {
			s.cfg.Log.Error("request", "method", r.Method, "path", r.URL.Path, "err", err)
		}
		writeError(w, e)
	})
}

// errorOf puts any error in the form of the API.
func errorOf(err error) *keeperapi.Error {
	if e, ok := errors.AsType[*keeperapi.Error](err); ok {
		return e
	}
	if errors.Is(err, context.Canceled) { // nobody reads this
		return refuse(keeperapi.CodeTimeout, "the client disconnected, or the keeper is stopping; the request may have been carried out")
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return refuse(keeperapi.CodeTimeout, "timed out waiting for a majority of the keepers; see pushctl keeper status")
	}
	return refuse(keeperapi.CodeFailed, "%s; see the keeper's log", err)
}

func refuse(code keeperapi.Code, format string, args ...any) *keeperapi.Error {
	return &keeperapi.Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// statusOf is the HTTP status of a code.
func statusOf(c keeperapi.Code) int {
	switch c {
	case keeperapi.CodeToken, keeperapi.CodeInvitation:
		return http.StatusUnauthorized
	case keeperapi.CodeRole, keeperapi.CodeCrossOrigin, keeperapi.CodeRemoved:
		return http.StatusForbidden
	case keeperapi.CodeUnknownKnob, keeperapi.CodeUnknownNode, keeperapi.CodeUnknownName, keeperapi.CodeNotFound:
		return http.StatusNotFound
	case keeperapi.CodeMethod:
		return http.StatusMethodNotAllowed
	case keeperapi.CodeRevision, keeperapi.CodeFrozen, keeperapi.CodeRollout, keeperapi.CodeSoaking,
		keeperapi.CodeExists, keeperapi.CodeReused, keeperapi.CodePreflight, keeperapi.CodeGuard, keeperapi.CodeHistory:
		return http.StatusConflict
	case keeperapi.CodeNotLeader, keeperapi.CodeNoLeader, keeperapi.CodeBusy:
		return http.StatusServiceUnavailable
	case keeperapi.CodeTimeout, keeperapi.CodeUnknownState:
		return http.StatusGatewayTimeout
	case keeperapi.CodeFailed:
		return http.StatusInternalServerError
	}
	return http.StatusBadRequest
}

func writeError(w http.ResponseWriter, e *keeperapi.Error) {
	b, _ := json.Marshal(e) // texts always encode
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(statusOf(e.Code))
	w.Write(append(b, '\n'))
}

func writeJSON(w http.ResponseWriter, v any) error {
	if v == nil {
		w.WriteHeader(http.StatusNoContent)
		return nil
	}
	b, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode response: %w", err)
	}
	w.Header().Set("Content-Type", "application/json")
	w.Write(append(b, '\n'))
	return nil
}

// body decodes one JSON object of known fields.
func body[T any](r *http.Request) (*T, error) {
	b, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, bodyMax))
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, refuse(keeperapi.CodeTooLong, "the body is longer than %d bytes: split the change", bodyMax)
	} else if err != nil {
		return nil, refuse(keeperapi.CodeMalformed, "cannot read the request body: %s", err)
	} else if !utf8.Valid(b) {
		return nil, refuse(keeperapi.CodeMalformed, "the body is not UTF-8; encode it as UTF-8")
	}
	v := new(T)
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return nil, refuse(keeperapi.CodeMalformed, "the body is not valid for %s: %s", r.URL.Path, badjson.Explain(err))
	}
	if _, err := d.Token(); err != io.EOF {
		return nil, refuse(keeperapi.CodeMalformed, "there is data after the JSON object; send one object only")
	}
	return v, nil
}
