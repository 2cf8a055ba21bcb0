package position_test

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/retained"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
)

func TestLastValuesFollowAGap(t *testing.T) {
	r := sessiontest.New(t)
	c := r.WS("user=u&resume=1&group=a&group=b&group=empty")
	for cause, lose := range map[string]func(){
		"lost": func() { r.Positions.Lost(r.Conns.Handle(1)) },
		"dropped": func() {
			r.Conns.Queues.Miss(&r.Conns.Conn(1).Queue, push.DropMemory)
			r.Conns.MarkDirty(1)
		},
	} {
		for _, group := range []string{"a", "b"} {
			tail := []byte(`"group":"` + group + `","data":"` + cause + `"}`)
			r.Conns.Node().Router.Retained.Set(retained.Value{Group: group, Tail: tail, Expires: time.Now().Add(time.Hour)})
		}
		r.Do(lose)
		c.ExpectType("gap")
		first, second := c.Read(), c.Read()
		if first.Str("data") != cause || second.Str("data") != cause || first.Str("group") == second.Str("group") {
			t.Fatalf("got %v and %v, want the value %q of both groups", first, second, cause)
		}
		c.Say(`{"type":"ping"}`)
		c.ExpectType("pong")
	}
}

func TestLastValuesFollowAGapInAPoll(t *testing.T) {
	r := sessiontest.New(t)
	for _, group := range []string{"a", "b"} {
		r.Conns.Node().Router.Retained.Set(retained.Value{Group: group, Tail: []byte(`"data":7}`), Expires: time.Now().Add(time.Hour)})
	}
	c := r.Raw()
	expect := func() {
		t.Helper()
		frames, _ := c.Answer()
		if len(frames) != 3 || frames[0].Str("type") != "gap" || frames[1].Num("data") != 7 || frames[2].Num("data") != 7 {
			t.Fatalf("got %v, want a gap and both values", frames)
		}
	}
	c.Ask("user=u&group=a&group=b")
	r.Eventually("the poll waits", r.Waiting(1))
	r.Do(func() { r.Positions.Lost(r.Conns.Handle(1)) })
	expect()
	c.Ask("user=u&group=a&group=b&last=earlier-1")
	expect()
}
