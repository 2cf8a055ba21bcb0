package rooms_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/rooms"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/message"
)

func TestPassesSurviveAHandoverAndEndWithTheMembership(t *testing.T) {
	r := sessiontest.New(t)
	pass := protocol.Pass{Member: "m", Info: "{}", User: "u", Publish: true}
	r.Do(func() {
		r.Rooms.SetPass(1, "a", pass)
		r.Rooms.SetPass(1, "b", pass)
		r.Rooms.Leave(1, "a")
		next := rooms.New(r.Conns, nil, r.Out)
		err := next.TakeOver(1, r.Rooms.HandOver(1))
		if err != nil || next.Member(1, "a") != "" || next.Pass(1, "b") != pass {
			t.Errorf("passes %+v and %+v, error %v", next.Pass(1, "a"), next.Pass(1, "b"), err)
		}
		next.Leave(1, "")
		if record := next.HandOver(1); len(record) > 0 {
			t.Errorf("state %q is left", record)
		}
	})
}

func TestPublishRateIsPerConnectionAndSecond(t *testing.T) {
	r := sessiontest.New(t, "client_publish.rate_max", "1")
	r.Do(func() {
		r.Rooms.Attach(rooms.Node{FromClient: func(push.Handle, *message.Message) (string, error) { return "", nil }})
		f := func(slot, nowMS uint32, want string) {
			r.Conns.NowMS = nowMS
			code, _ := r.Rooms.Publish(slot, "u", &protocol.Command{Group: "g", Data: []byte("1")})
			if code != want {
				t.Errorf("slot %d at %d ms: code %q, want %q", slot, nowMS, code, want)
			}
		}
		f(1, 1000, "")
		f(1, 1999, "rate")
		f(2, 1999, "")
		f(1, 2000, "")
	})
}

func TestMissingLastValueIsReportedOnlyOnRequest(t *testing.T) {
	r := sessiontest.New(t)
	c := r.WS("user=u")
	r.Do(func() {
		r.Rooms.SendLast(1, "a", rooms.LastIfAny)
		r.Rooms.SendLast(1, "b", rooms.LastOrMiss)
	})
	if f := c.ExpectType("no_last"); f.Str("group") != "b" {
		t.Errorf("frame %v, want group b", f)
	}
}
