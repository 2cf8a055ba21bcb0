package pusher

import (
	"errors"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/broker/brokertest"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
)

// After the switch of an upgrade, the old process does not know who has signed in at its successor.
func TestOldProcessDoesNotConfirmATermination(t *testing.T) {
	a := &API{Broker: brokertest.New(t).Broker}
	const question = questionPrefix + `{"app":"shop","terminate":"u"}`
	if answer, _ := a.Answer(t.Context(), question); answer == nil {
		t.Error("no answer before the upgrade")
	}
	err := a.Broker.Hold(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	a.Broker.Leave()
	if answer, _ := a.Answer(t.Context(), question); answer != nil {
		t.Errorf("another node got the answer %s", answer)
	}
	_, err = a.terminate(&call{ctx: t.Context(), app: &pusher.App{Name: "shop"}, name: "u"})
	if !errors.Is(err, broker.ErrMoved) {
		t.Errorf("a back end got %v, want its request to move to the successor", err)
	}
}
