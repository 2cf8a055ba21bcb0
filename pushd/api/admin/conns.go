package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/quantity"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
)

func (a *API) stats(r *http.Request, _ url.Values) (any, error) {
	s, err := a.c.Source.Sample(r.Context())
	if err != nil {
		return nil, err
	}
	stats := s.Stats // the sample is shared
	stats.Revocations = a.c.Revocations.Len()
	return &stats, nil
}

func (a *API) top(r *http.Request, q url.Values) (any, error) {
	window, err := number(q, "window", 100)
	if err != nil {
		return nil, err
	}
	n, err := number(q, "n", stats.RowsMax)
	if err != nil {
		return nil, err
	}
	ask, err := stats.ParseQuery(q.Get("by"), window, n, q.Get("where"))
	if err != nil {
		return nil, badQuery("%s", err)
	}
	ask.Select, err = pushdapi.ParseSelection(q.Get)
	if err != nil {
		return nil, badQuery("%s", err)
	}
	ask.GroupBy = q.Get("group_by")
	if ask.GroupBy != "" && !slices.Contains(pushdapi.Groupings(), ask.GroupBy) {
		return nil, badQuery("cannot group by %.40q; choose one of %s", ask.GroupBy, list(pushdapi.Groupings()))
	}
	ask.Node = a.c.Version.Node
	top, err := a.c.Source.Top(r.Context(), ask)
	if top.Rows == nil {
		top.Rows = []pushdapi.ConnRow{}
	}
	return top, err
}

// connOf reads the connection that the path names.
func (a *API) connOf(r *http.Request) (push.Handle, error) {
	if id := r.PathValue("id"); pushdapi.IsSocketID(id) && a.c.BySocketID != nil {
		return a.c.BySocketID(r.Context(), id)
	}
	h, err := push.ParseHandle(r.PathValue("id"))
	if err != nil {
		return 0, refuse(http.StatusBadRequest, "bad_conn", "%s; copy the id from pushctl top", err)
	}
	return h, nil
}

func (a *API) conn(r *http.Request, _ url.Values) (any, error) {
	h, err := a.connOf(r)
	if err != nil {
		return nil, err
	}
	c, err := a.c.Source.Conn(r.Context(), h)
	return c, err
}

func (a *API) kick(r *http.Request, _ url.Values) (any, error) {
	h, err := a.connOf(r)
	if err != nil {
		return nil, err
	}
	if err := a.c.Source.Kick(r.Context(), h, push.CloseKicked); err != nil {
		return nil, err
	}
	a.c.Log.Info("connection kicked", "conn", h.String(), "from", from(r))
	return nil, nil
}

// Watcher is a node that can watch one of its connections.
type Watcher interface {
	// Watch takes d and returns what was seen, or conns.ErrNotFound when the
	// connection is gone, also meanwhile.
	Watch(ctx context.Context, h push.Handle, d time.Duration) (pushdapi.Watched, error)
}

// watchDefault is how long a connection is watched when nothing is asked for,
// watchMin the shortest time that says something.
const (
	watchDefault = 5 * time.Second
	watchMin     = 500 * time.Millisecond
)

// watch watches a connection. It has a bound of its own: it takes long and does
// little.
func (a *API) watch(w http.ResponseWriter, r *http.Request) error {
	h, err := a.connOf(r)
	if err != nil {
		return err
	}
	d, err := watchTime(r)
	if err != nil {
		return err
	}
	if a.c.Watcher == nil {
		return refuse(http.StatusNotFound, "not_found", "%s does not support watching connections; use pushctl conn", a.nodeName())
	}
	if err := a.watches.enter(0); err != nil {
		return err
	}
	seen, err := func() (pushdapi.Watched, error) {
		defer a.watches.leave() // before a slow reader takes the answer
		return a.c.Watcher.Watch(r.Context(), h, d)
	}()
	if err != nil {
		return err
	}
	b, err := json.Marshal(&seen)
	if err != nil {
		return fmt.Errorf("encode response: %w", err)
	}
	w.Header().Set("Content-Type", "application/json")
	w.Write(append(b, '\n'))
	return nil
}

func watchTime(r *http.Request) (time.Duration, error) {
	q, err := query(r, "for")
	if err != nil {
		return 0, err
	}
	text := q.Get("for")
	if text == "" {
		return watchDefault, nil
	}
	d, err := quantity.APIDuration(text)
	if err != nil || d < watchMin || d > pushdapi.WatchMax {
		return 0, badQuery("for=%q: expected a duration from %s to %s, as in ?for=5s", text, watchMin, pushdapi.WatchMax)
	}
	return d, nil
}
