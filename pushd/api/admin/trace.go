package admin

import (
	"context"
	"encoding/json"
	"net/http"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// traceGrace is how long the head of the answer waits for the Source to refuse
// with a status of its own.
const traceGrace = 50 * time.Millisecond

// trace streams what happens to a user until the reader leaves.
func (a *API) trace(w http.ResponseWriter, r *http.Request) error {
	q, err := query(r, "user")
	if err != nil {
		return err
	}
	user := q.Get("user")
	if user == "" || len(user) > push.UserIDMax {
		return badQuery("user has %d bytes; name one user of 1 to %d bytes, as in ?user=ann", len(user), push.UserIDMax)
	}
	if err := a.traces.enter(0); err != nil {
		return err
	}
	defer a.traces.leave()
	ctx, cancel := context.WithCancel(r.Context())
	s := newStream(w, r, "application/x-ndjson", a.c.Limits.Timeout.Get)
	s.live, s.ended = true, cancel
	var beats sync.WaitGroup
	beats.Go(func() { beat(ctx, s, a.c.Limits.Heartbeat.Get) }) // ends with ctx
	err = a.c.Source.Trace(ctx, user, func(e pushdapi.TraceEvent) error {
		line := []byte{}
		if e.Event != "" {
			if line, err = json.Marshal(e); err != nil {
				return err
			}
		}
		_, err := s.Write(append(line, '\n'))
		return err
	})
	cancel()
	beats.Wait() // w must not be touched after the handler
	switch {
	case s.err != nil || r.Context().Err() != nil:
		return nil // that is how a trace ends
	case !s.started:
		return err
	}
	s.rc.SetWriteDeadline(time.Time{}) // the connection may be used again
	if err != nil {
		a.c.Log.Warn("trace ended", "err", err, "to", r.RemoteAddr)
	}
	return nil
}

// beat sends empty lines: the first soon, so that the reader has its answer,
// the others so that a dead reader is noticed.
func beat(ctx context.Context, s *stream, every func() time.Duration) {
	t := time.NewTimer(min(traceGrace, every()))
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
		if _, err := s.Write([]byte{'\n'}); err != nil {
			return
		}
		t.Reset(every())
	}
}
