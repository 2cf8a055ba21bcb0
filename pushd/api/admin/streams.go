package admin

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// Recorder is the memory of a node.
type Recorder interface {
	// State looks at the files, Summary does not.
	State(ctx context.Context) (pushdapi.RecState, error)
	Summary() pushdapi.RecState
	Fields() []pushdapi.RecField
	// Copy writes the records of a span in the form of internal/diagnosis/record.
	Copy(w io.Writer, q pushdapi.RecQuery) error
	Bundles() ([]pushdapi.RecBundle, error)
	// Bundle returns fs.ErrNotExist for an id that there is not.
	Bundle(id string) (io.ReadCloser, int64, error)
}

// recRings are the values of ?ring=.
var recRings = []string{"1s", "10s", "burst"}

// recFieldsMax bounds the fields of one question.
const recFieldsMax = 512

func (a *API) recorder() (Recorder, error) {
	if a.c.Recorder == nil {
		return nil, refuse(http.StatusNotFound, "not_found", "%s has no recorder; read its files with pushctl rec --file DIR", a.nodeName())
	}
	return a.c.Recorder, nil
}

func (a *API) recState(r *http.Request, _ url.Values) (any, error) {
	rec, err := a.recorder()
	if err != nil {
		return nil, err
	}
	return rec.State(r.Context())
}

func (a *API) recFields(_ *http.Request, _ url.Values) (any, error) {
	rec, err := a.recorder()
	if err != nil {
		return nil, err
	}
	return rec.Fields(), nil
}

func (a *API) recBundles(_ *http.Request, _ url.Values) (any, error) {
	rec, err := a.recorder()
	if err != nil {
		return nil, err
	}
	return rec.Bundles()
}

// rec streams the records of a span. It holds a place among the limited
// requests until the last byte is taken, and gives a slow reader up.
func (a *API) rec(w http.ResponseWriter, r *http.Request) error {
	rec, err := a.recorder()
	if err != nil {
		return err
	}
	q, err := recQuery(r)
	if err != nil {
		return err
	}
	if err := a.downloads.enter(0); err != nil {
		return err
	}
	defer a.downloads.leave()
	out := newStream(w, r, "application/vnd.pushfleet.record", a.c.Limits.Timeout.Get)
	err = rec.Copy(out, q)
	if err == nil && !out.started {
		out.start()
	}
	return a.endStream(out, r, err)
}

func (a *API) recBundle(w http.ResponseWriter, r *http.Request) error {
	rec, err := a.recorder()
	if err != nil {
		return err
	}
	if _, err := query(r); err != nil {
		return err
	}
	b, size, err := rec.Bundle(r.PathValue("id"))
	if errors.Is(err, fs.ErrNotExist) {
		return refuse(http.StatusNotFound, "not_found", "there is no bundle %q; list them with pushctl rec bundles", r.PathValue("id"))
	}
	if err != nil {
		return err
	}
	defer b.Close()
	w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
	out := newStream(w, r, "application/gzip", a.c.Limits.Timeout.Get)
	_, err = io.Copy(out, b)
	return a.endStream(out, r, err)
}

// endStream logs what went wrong behind the first byte: there is no status
// left to tell it with. The reader sees a stream that is cut off.
func (a *API) endStream(out *stream, r *http.Request, err error) error {
	if err == nil || !out.started {
		return err
	}
	if r.Context().Err() == nil && out.err == nil {
		a.c.Log.Warn("stream ended early", "path", r.URL.Path, "err", err, "to", r.RemoteAddr)
	}
	panic(http.ErrAbortHandler)
}

// stream is an answer of any length, from any goroutine. Each write may take a
// while, no more; its deadline also replaces the one that the server has for
// ordinary answers.
type stream struct {
	w        http.ResponseWriter
	ctx      context.Context // of the request: the reader's token may end
	rc       *http.ResponseController
	patience func() time.Duration
	live     bool   // each write is handed to the socket at once
	ended    func() // called when the reader has not taken a write; may be nil

	mu      sync.Mutex
	started bool
	err     error // of the first write that the reader did not take
}

func newStream(w http.ResponseWriter, r *http.Request, kind string, patience func() time.Duration) *stream {
	w.Header().Set("Content-Type", kind) // a refusal has another
	return &stream{w: w, ctx: r.Context(), rc: http.NewResponseController(w), patience: patience}
}

// start sends the head.
func (s *stream) start() {
	s.started = true
	s.w.WriteHeader(http.StatusOK)
}

// Write implements io.Writer.
func (s *stream) Write(b []byte) (n int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil && s.ctx.Err() != nil {
		s.err = context.Cause(s.ctx)
	}
	if s.err != nil {
		return 0, s.err
	}
	if !s.started {
		s.start()
	}
	if err = s.rc.SetWriteDeadline(time.Now().Add(s.patience())); err == nil || errors.Is(err, http.ErrNotSupported) {
		n, err = s.w.Write(b)
	}
	if err == nil && s.live {
		err = s.rc.Flush()
	}
	if s.err = err; err != nil && s.ended != nil {
		s.ended()
	}
	return n, err
}

func recQuery(r *http.Request) (pushdapi.RecQuery, error) {
	v, err := query(r, "ring", "from", "to", "fields")
	if err != nil {
		return pushdapi.RecQuery{}, err
	}
	q := pushdapi.RecQuery{Ring: v.Get("ring")}
	if q.Ring == "" {
		q.Ring = recRings[0]
	}
	if !slices.Contains(recRings, q.Ring) {
		return q, badQuery("ring=%q: choose one of %s", q.Ring, list(recRings))
	}
	for name, to := range map[string]*time.Time{"from": &q.From, "to": &q.To} {
		ms, err := strconv.ParseInt(v.Get(name), 10, 64)
		if err != nil {
			return q, badQuery("%s=%q: expected milliseconds since 1970", name, v.Get(name))
		}
		*to = time.UnixMilli(ms)
	}
	if text := v.Get("fields"); text != "" {
		q.Fields = strings.Split(text, ",")
	}
	if len(q.Fields) > recFieldsMax {
		return q, badQuery("the fields parameter lists %d fields; request at most %d, or omit it to get all fields", len(q.Fields), recFieldsMax)
	}
	return q, nil
}
