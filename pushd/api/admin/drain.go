package admin

import (
	"net/http"
	"net/url"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/access"
)

// Drainer sends the node's clients to others.
type Drainer interface {
	Drain(by string, o pushdapi.DrainOrder) (pushdapi.Drain, error)
	Undrain(by string) pushdapi.Drain
	Draining() pushdapi.Drain
}

func (a *API) drain(r *http.Request, _ url.Values) (any, error) {
	o := pushdapi.DrainOrder{}
	if err := body(r, &o); err != nil {
		return nil, err
	}
	if !(o.Rate >= 0 && o.Rate <= 1e6) || o.Connections < 0 {
		return nil, badBody("rate must be 0 to 1000000 clients per second, and connections must be 0 (all) or more")
	}
	return a.c.Drainer.Drain(access.Actor(r.Context()), o)
}

func (a *API) undrain(r *http.Request, _ url.Values) (any, error) {
	return a.c.Drainer.Undrain(access.Actor(r.Context())), nil
}

func (a *API) draining(*http.Request, url.Values) (any, error) { return a.c.Drainer.Draining(), nil }

func (a *API) restart(r *http.Request, _ url.Values) (any, error) {
	var o pushdapi.RestartOrder
	if err := body(r, &o); err != nil {
		return nil, err
	}
	return o, a.c.Restart(r.Context(), access.Actor(r.Context()), o.DryRun)
}
