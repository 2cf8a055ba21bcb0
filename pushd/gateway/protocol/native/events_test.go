package native

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

func TestControlFrames(t *testing.T) {
	f := func(e protocol.Event, want string) {
		t.Helper()
		var fields struct{ Type, Pos string }
		if typ, pos, got := Control(e); string(got) != want || json.Unmarshal(got, &fields) != nil || fields.Type != typ || fields.Pos != pos {
			t.Errorf("got %s of type %q at %q, want %s", got, typ, pos, want)
		}
	}
	ref, beat := json.RawMessage(`"r"`), 25*time.Second
	f(protocol.Hello{Conn: "3.1f20.2", Heartbeat: beat, Epoch: "k3x9"}, `{"type":"hello","conn":"3.1f20.2","ping_ms":25000,"epoch":"k3x9"}`)
	f(protocol.Hello{Subscribed: []bool{true, false}}, `{"type":"hello","conn":"","ping_ms":0,"epoch":"","subscribed":[1,0]}`)
	f(protocol.Hello{Subscribed: []bool{}}, `{"type":"hello","conn":"","ping_ms":0,"epoch":"","subscribed":[]}`)
	f(protocol.Hello{Conn: "3.1f20.2", Heartbeat: beat, TTLMS: 60000, RetryMS: 5, Epoch: "k3x9", Pos: "k3x9-0"},
		`{"type":"hello","conn":"3.1f20.2","ping_ms":25000,"ttl_ms":60000,"retry_ms":5,"epoch":"k3x9","pos":"k3x9-0"}`)
	f(protocol.Dropped{From: 5, To: 9, Count: 5, Reason: "overflow"}, `{"type":"gap","from":5,"to":9,"count":5,"reason":"overflow"}`)
	f(protocol.Gap{}, `{"type":"gap","reason":"replay","after":""}`)
	f(protocol.Gap{After: "k3-\"7"}, `{"type":"gap","reason":"replay","after":"k3-\"7"}`)
	f(protocol.Gap{After: "k3-7", Pos: "k4-2"}, `{"type":"gap","reason":"replay","after":"k3-7","pos":"k4-2"}`)
	f(protocol.GroupGap{Reason: "forbidden", Group: "g"}, `{"type":"gap","reason":"forbidden","group":"g"}`)
	f(protocol.GroupPosition{Group: "g", GroupPos: "ab", Pos: "k-1"}, `{"type":"position","group":"g","gpos":"ab","pos":"k-1"}`)
	f(protocol.Ping{}, `{"type":"ping"}`)
	f(protocol.Ping{Heartbeat: beat}, `{"type":"ping","ping_ms":25000}`)
	f(protocol.Ping{Pos: "k-1"}, `{"type":"ping","pos":"k-1"}`)
	f(protocol.Drain{After: 1200 * time.Millisecond}, `{"type":"drain","after_ms":1200}`)
	f(protocol.Drain{URLs: []string{"a", "b"}}, `{"type":"drain","after_ms":0,"urls":["a","b"]}`)
	f(protocol.OK{Ref: ref}, `{"type":"ok","ref":"r"}`)
	f(protocol.OK{TTLMS: 7, Lost: protocol.Lost{Groups: []string{"g"}, Users: []string{"u"}}}, `{"type":"ok","ttl_ms":7,"logged_out":["u"],"left":["g"]}`)
	f(protocol.Refused{Ref: json.RawMessage("1"), Code: "bad_json", Message: "a\tb\\"}, `{"type":"error","ref":1,"code":"bad_json","message":"a\u0009b\\"}`)
	f(protocol.Refused{Code: "x", Message: "\xff"}, `{"type":"error","code":"x","message":"`+"\ufffd"+`"}`)
	f(protocol.Pong{Ref: ref}, `{"type":"pong","ref":"r"}`)
	if got := string(wire.CloseJSON(nil, push.CloseDrain)); got != `{"type":"close","code":1012,"reason":"drain"}` {
		t.Errorf("got %s", got)
	}
}
