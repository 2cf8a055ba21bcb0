package position_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// routed takes a position for a message, as a publisher does, but does not
// post it yet.
func routed(r *sessiontest.Rig, user, data string) []reactor.Item {
	r.T.Helper()
	ref := r.Message(data, slab.Meta{})
	hs, pos, _ := r.Node.Router.Route([]byte(user), ref, 0, nil)
	var items []reactor.Item
	for _, h := range hs {
		r.Node.Messages.Retain(ref, 1)
		items = append(items, reactor.Item{H: h, Msg: ref, Pos: uint32(pos.Index)})
	}
	r.Node.Messages.Release(ref)
	return items
}

func post(r *sessiontest.Rig, items []reactor.Item) {
	r.T.Helper()
	if n := r.Loop.Post(items); n != len(items) {
		r.T.Fatalf("inbox took %d of %d", n, len(items))
	}
}

func forget(r *sessiontest.Rig, items []reactor.Item) {
	for _, it := range items {
		r.Node.Messages.Release(it.Msg)
	}
}

func TestPublishersThatOvertakeKeepTheOrderOfPositions(t *testing.T) {
	r := sessiontest.New(t)
	c := r.WS("user=u&resume=1")
	first, second, third := routed(r, "u", `"a"`), routed(r, "u", `"b"`), routed(r, "u", `"c"`)
	post(r, third)
	post(r, first)
	post(r, second)
	for i, want := range []string{"a", "b", "c"} {
		if f := c.ExpectData(want); f.Num("seq") != i+1 {
			t.Errorf("frame %v, want seq %d", f, i+1)
		}
	}
	c.Say(`{"type":"ping"}`)
	c.ExpectType("pong") // and nothing twice
}

func TestWhatAFullInboxRefusedComesFromTheRing(t *testing.T) {
	r := sessiontest.New(t, "replay.messages_max", "2")
	c := r.WS("user=u&resume=1")
	post(r, routed(r, "u", `"a"`))
	c.ExpectData("a")
	forget(r, routed(r, "u", `"b"`))
	post(r, routed(r, "u", `"c"`))
	c.ExpectData("b")
	c.ExpectData("c")
	for _, d := range []string{`"d"`, `"e"`, `"f"`} {
		forget(r, routed(r, "u", d))
	}
	post(r, routed(r, "u", `"g"`))
	if f := c.ExpectType("gap"); f.Str("reason") != "replay" || f.Str("after") != "test1-3" {
		t.Errorf("gap %v, want reason replay after test1-3", f)
	}
	c.ExpectData("f")
	c.ExpectData("g")
}
