package pusher

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/broker/brokertest"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
)

func TestTerminateFailsIfADroppedNodeMayHaveClients(t *testing.T) {
	a := &API{Broker: brokertest.New(t).Broker, Dropped: func() []string { return []string{"gw-3"} }}
	_, err := a.terminate(&call{ctx: t.Context(), app: &pusher.App{Name: "shop"}, name: "u"})
	f, ok := errors.AsType[*failure](err)
	if !ok || f.status != http.StatusServiceUnavailable || !strings.Contains(f.message, "gw-3") {
		t.Errorf("got %v, want a 503 that names gw-3", err)
	}
}
