package admin

import (
	"net/http"
	"net/url"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func (a *API) grantCheck(r *http.Request, _ url.Values) (any, error) {
	if a.c.GrantCheck == nil {
		return nil, refuse(http.StatusNotFound, "not_found", "%s does not support checks; use another node", a.nodeName())
	}
	var g pushdapi.CheckGrant
	if err := body(r, &g); err != nil {
		return nil, err
	}
	if err := a.c.GrantCheck(g.Secret); err != nil {
		return nil, badBody("%v", err)
	}
	return struct{}{}, nil
}
