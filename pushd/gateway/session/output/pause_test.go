package output_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
)

func TestOutputWaitsForTheLastUnpause(t *testing.T) {
	r := sessiontest.New(t)
	c := r.WS("user=u")
	r.Do(func() {
		h := r.Conns.Handle(1)
		r.Out.Pause(h)
		r.Out.Pause(h)
		r.Out.Event(1, r.Conns.At(h), protocol.Pong{})
		r.Out.Unpause(h)
		r.Table.Turn()
		if !r.Out.HasControl(1) {
			t.Error("the frame was written during a pause")
		}
		r.Out.Unpause(h)
	})
	c.ExpectType("pong")
}
