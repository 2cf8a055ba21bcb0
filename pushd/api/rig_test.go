package api

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/broker/brokertest"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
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
	r.api.Eraser = localEraser{r.Router.Revocations}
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

// localEraser is the Eraser of a node without a store.
type localEraser struct{ *revocation.Record }

var theNode = []pushdapi.ErasedNode{{Node: "a", State: pushdapi.NodeErased}}

func (e localEraser) Delete(ctx context.Context, entry revocation.Entry, _ store.Deleted) ([]string, error) {
	return e.Revoke(ctx, entry)
}

func (localEraser) Replace(context.Context, *message.Message) (uint64, error) {
	return 0, store.ErrUnavailable
}

func (e localEraser) Revoke(_ context.Context, entry revocation.Entry) ([]string, error) {
	return nil, e.Give(&entry, 0)
}

func (localEraser) Erase(context.Context, deletion.Users) (pushdapi.Erased, error) {
	return pushdapi.Erased{Complete: true, Nodes: theNode}, nil
}

func (localEraser) Wiped(context.Context) (pushdapi.Wiped, error) {
	return pushdapi.Wiped{Complete: true, Nodes: theNode}, nil
}
