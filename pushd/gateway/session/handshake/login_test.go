package handshake_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
)

func TestHelloWaitsForTheFollows(t *testing.T) {
	r, in := sessiontest.GatewayRig(t)
	go func() { (<-in.Requests)() }()
	c := r.WS("user=u&group=g")
	r.SendGroup("followed", "1", 0)
	c.ExpectData("1")
	r.Eventually("no preparation is left", func() bool { return r.Handshakes.Waiting() == 0 })
}
