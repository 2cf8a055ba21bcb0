package admin

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/access"
	"github.com/pushfleet/pushfleet/pushd/api/httpconn"
)

// Store maintains the message store; see package maintain.
type Store interface {
	Backup(ctx context.Context, shard string, w io.Writer) error
	Import(ctx context.Context, revision uint64, progress func(pushdapi.RestoreStep)) (*pushdapi.StoreRestored, error)
	Restore(ctx context.Context, shard string, backup io.Reader, progress func(pushdapi.RestoreStep)) (*pushdapi.StoreRestored, error)
	Resume(ctx context.Context) (pushdapi.StoreResumed, error)
	Shrink(ctx context.Context) error
}

// transferStallMax is how long the transfer of a backup may stand still.
const transferStallMax = time.Minute

func transferPatience() time.Duration { return transferStallMax }

// onStore serves a request that may take longer than admin.timeout, and ends when its client leaves.
func (a *API) onStore(f handler, parameters ...string) http.Handler {
	return a.handle(func(w http.ResponseWriter, r *http.Request) error {
		if a.c.Store == nil {
			return refuse(http.StatusNotFound, "not_found", "%s has no message store: start it with --inbox 1", a.nodeName())
		}
		if _, err := query(r, parameters...); err != nil {
			return err
		}
		a.c.Log.Info("store maintenance", "call", r.Pattern, "by", access.Actor(r.Context()))
		ctx, cancel := httpconn.WhileConnected(r.Context())
		defer cancel()
		return f(w, r.WithContext(ctx))
	})
}

// reply writes a result as JSON, unless there is an error.
func reply(w http.ResponseWriter, result any, err error) error {
	if err == nil {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(result) // fails when the reader is gone
	}
	return err
}

func (a *API) backupStore(w http.ResponseWriter, r *http.Request) error {
	out := newStream(w, r, "application/octet-stream", transferPatience)
	return a.endStream(out, r, a.c.Store.Backup(r.Context(), r.URL.Query().Get("shard"), out))
}

func (a *API) restoreStore(w http.ResponseWriter, r *http.Request) error {
	return a.streamRestore(w, r, func(progress func(pushdapi.RestoreStep)) (*pushdapi.StoreRestored, error) {
		return a.c.Store.Restore(r.Context(), r.URL.Query().Get("shard"), upload{r.Body, http.NewResponseController(w)}, progress)
	})
}

func (a *API) importPrefix(w http.ResponseWriter, r *http.Request) error {
	revision, err := strconv.ParseUint(r.URL.Query().Get("revision"), 10, 64)
	if err != nil {
		return badQuery("the placement revision is missing or invalid: specify it as in ?revision=2")
	}
	return a.streamRestore(w, r, func(progress func(pushdapi.RestoreStep)) (*pushdapi.StoreRestored, error) {
		return a.c.Store.Import(r.Context(), revision, progress)
	})
}

// streamRestore responds with a line for each step of a restore, and one for its result.
func (a *API) streamRestore(w http.ResponseWriter, r *http.Request, restore func(progress func(pushdapi.RestoreStep)) (*pushdapi.StoreRestored, error)) error {
	out := newStream(w, r, "application/x-ndjson", a.c.Limits.Timeout.Get)
	out.live = true
	lines := json.NewEncoder(out)
	result, err := restore(func(step pushdapi.RestoreStep) {
		_ = lines.Encode(step) // the restore continues without a reader
	})
	end := pushdapi.RestoreStep{Result: result}
	if err != nil && !out.started {
		return err
	} else if err != nil {
		end.Error = a.errorOf(err).Message
	}
	_ = lines.Encode(end)
	return nil
}

// upload is a request body that fails when it stands still.
type upload struct {
	body io.Reader
	rc   *http.ResponseController
}

func (u upload) Read(b []byte) (int, error) {
	_ = u.rc.SetReadDeadline(time.Now().Add(transferStallMax)) // not every connection has deadlines
	n, err := u.body.Read(b)
	if err == io.EOF { // otherwise the deadline also limits net/http when it discards the rest
		_ = u.rc.SetReadDeadline(time.Time{})
	}
	return n, err
}

func (a *API) shrinkStore(w http.ResponseWriter, r *http.Request) error {
	return reply(w, struct{}{}, a.c.Store.Shrink(r.Context()))
}

func (a *API) resumeStore(w http.ResponseWriter, r *http.Request) error {
	result, err := a.c.Store.Resume(r.Context())
	return reply(w, result, err)
}
