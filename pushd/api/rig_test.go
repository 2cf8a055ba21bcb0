package api

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/broker/brokertest"
)

type rig struct {
	*brokertest.Rig
	api *Server
	mux http.Handler // checks each response against the OpenAPI document
}

// newRig serves the API of a brokertest.Rig.
func newRig(t testing.TB, set ...string) *rig {
	t.Helper()
	r := &rig{Rig: brokertest.New(t, set...)}
	r.api = New(r.Broker)
	served := http.NewServeMux()
	r.api.Handle(served)
	r.mux = describe(t).held(t, r.api.routes(), served)
	return r
}

// server serves the rig's API on a loopback port.
func (r *rig) server(t testing.TB) *httptest.Server {
	s := httptest.NewServer(r.mux)
	t.Cleanup(s.Close)
	return s
}
