package admin

import (
	"net/http"
	"net/url"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/access"
)

func (a *API) acknowledge(r *http.Request, _ url.Values) (any, error) {
	if a.c.Acknowledge == nil {
		return nil, refuse(http.StatusNotFound, "not_found", "%s does not assess incidents; use another node", a.nodeName())
	}
	var ack pushdapi.Acknowledgement
	if err := body(r, &ack); err != nil {
		return nil, err
	}
	return a.c.Acknowledge(access.Actor(r.Context()), ack), nil
}
