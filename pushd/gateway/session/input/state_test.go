package input_test

import (
	"bytes"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws/wstest"
)

func TestPartialInputSurvivesAHandover(t *testing.T) {
	r := sessiontest.New(t)
	c := r.RawWS("user=u")
	first := string(wstest.Frame(false, 0, wstest.Text, `{"type":`))
	last := string(wstest.Frame(true, 0, 0, `"ping"}`))
	c.Send(first + last[:1])
	r.Eventually("the partial frame", func() bool { return len(r.State(1).In) == 1 })
	r.Do(func() {
		d := r.State(1)
		d.Slot = 1
		d.In = bytes.Clone(d.In)
		d.Message = bytes.Clone(d.Message)
		r.In.Release(1)
		if err := r.In.TakeOver(&d); err != nil {
			t.Error(err)
		}
	})
	c.Send(last[1:])
	if f := c.Frame(); !bytes.Contains(f.Payload, []byte("pong")) {
		t.Errorf("frame %q, want a pong", f.Payload)
	}
}

func TestNewReadLimitStartsWithAFullBurst(t *testing.T) {
	r := sessiontest.New(t, "read.rate_max", "0")
	r.WS("user=u")
	r.SetKnob("read.rate_max", "1")
	r.Do(func() {
		r.In.SetRefilledNow(1)
		if !r.In.Allowed(1) {
			t.Error("the first message is over the limit")
		}
	})
}
