package admin

import (
	"encoding/json"
	"net/http"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/access"
)

// upgrade has the node go on with a new program, and tells how far it is.
func (a *API) upgrade(w http.ResponseWriter, r *http.Request) error {
	if a.c.Upgrade == nil {
		return refuse(http.StatusNotFound, "not_found", "%s cannot be upgraded in place: restart it", a.nodeName())
	}
	if _, err := query(r); err != nil {
		return err
	}
	s := newStream(w, r, "application/x-ndjson", a.c.Limits.Timeout.Get)
	s.live = true
	tell := func(step pushdapi.UpgradeStep) {
		line, _ := json.Marshal(step)      // plain fields
		_, _ = s.Write(append(line, '\n')) // who has left can read the log
	}
	end, err := a.c.Upgrade(access.Actor(r.Context()), func(step string) { tell(pushdapi.UpgradeStep{Step: step}) })
	if end.Done = true; err != nil {
		end.Error = err.Error()
	}
	tell(end)
	return nil
}
