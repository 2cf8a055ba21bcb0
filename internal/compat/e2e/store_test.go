//go:build e2e

package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

var storeFlags = []string{"--inbox", "1", "--app", "shop", "--presence-groups", "room:*"}

// useStore collects what a node with a store promises: frames, the server API, knobs and metrics.
func (l list) useStore(t *testing.T) {
	t.Helper()
	n := testprogram.Start(t, bin, "", storeFlags...)
	l.fields(t, "/v1/send", n.Store(`"user":"ann"`, "first", "1"))
	ann := n.Dial("user=ann&group=room:1")
	ann.Until(`"first"`)
	for _, step := range [][2]string{{`"bind","group":"news"`, "ok"}, {`"nothing"`, "error"}, {`"ping"`, "pong"}} {
		ann.Send(`{"ref":1,"type":` + step[0] + `}`)
		ann.Until(`"type":"` + step[1] + `"`)
	}
	late := n.Dial("user=bob&group=room:1&last=old-1")
	late.Until(`"type":"gap"`)
	ann.Until(`"type":"join","group":"room:1","user":"bob"`)
	n.Store(`"group":"news"`, "second", "2")
	ann.Until(`"second"`)
	for _, text := range append(ann.Frames, late.Frames...) {
		l.fields(t, "frame:"+cmp.Or(testprogram.ParseFrame(text).Type, "data"), text)
	}

	n.Eventually("the statistics include the store", func() bool {
		stats := n.Get("/v1/stats")
		return strings.Contains(stats, `"store.in_sync"`) && strings.Contains(stats, `"store.fsync"`) && strings.Contains(stats, `"silent_seconds"`)
	})
	for _, call := range []string{
		"PUT /v1/users/cy/groups/news", "GET /v1/users/ann/messages", "GET /v1/groups/news/messages", "GET /v1/groups/room:1/members",
		"PUT /v1/groups/news/members/bob", `POST /v1/publish {"user":"ann","data":1}`, `POST /v1/send {"data":1}`,
		`POST /v1/jobs {"id":"sale","rate":1,"users":["a","b","c"],"data":1}`, "DELETE /v1/users/bob/sessions", "GET /v1/stats",
	} {
		words := strings.SplitN(call+" ", " ", 3)
		l.fields(t, "store:"+words[0]+":"+words[1], n.Call(words[0], words[1], words[2]))
	}
	l.metrics(n.Get("/metrics"))
	l.knobs(t, n.Get("/v1/knobs"))
	l.openAPI(t, n.Get("/v1/openapi.json"))
}

func (l list) knobs(t *testing.T, text string) {
	t.Helper()
	var v any
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatal(err)
	}
	if object, ok := v.(map[string]any); ok {
		v = object["knobs"]
	}
	knobs, _ := v.([]any)
	for _, k := range knobs {
		l.add("knob", fmt.Sprint(k.(map[string]any)["name"]))
	}
}

// openAPI lists the routes and the fields of the schemas.
func (l list) openAPI(t *testing.T, text string) {
	t.Helper()
	var api struct {
		Paths      map[string]map[string]any
		Components struct {
			Schemas map[string]struct{ Properties map[string]any }
		}
	}
	if err := json.Unmarshal([]byte(text), &api); err != nil {
		t.Fatal(err)
	}
	for path, methods := range api.Paths {
		for method := range methods {
			l.add("route", method, path)
		}
	}
	for name, schema := range api.Components.Schemas {
		for field := range schema.Properties {
			l.add("schema", name, field)
		}
	}
}

const zoe = "shop:Zoë 7.*>"

// checkMessages holds a node to the messages of the sample of release 0.2.0. The position is after a2.
func checkMessages(n *testprogram.Node, pos string) {
	n.T.Helper()
	n.Store(`"user":"nobody"`, "ready", "0")
	expectMessages(n, "user=alice&last="+pos, "a5", "a3 a4 a5")
	expectMessages(n, "user=bob", "n3", "n1 n2 n3")
	if got := n.Get("/v1/users/" + url.PathEscape(zoe) + "/messages"); !strings.Contains(got, `"ünï"`) {
		n.T.Errorf("%s has %s", zoe, got)
	}
	if got := n.Get("/v1/users/bob/groups"); !strings.Contains(got, `["news","shop:deals"]`) {
		n.T.Errorf("bob follows %s", got)
	}
	if got := n.Get("/v1/jobs/sale"); !strings.Contains(got, `"paused"`) || !strings.Contains(got, `"users":12`) {
		n.T.Errorf("the job is %s", got)
	}
}

// The release writes new messages, because the messages of the samples expire.
func TestStoreWrittenByTheLastRelease(t *testing.T) {
	t.Parallel()
	testStoreWrittenBy(t, testrelease.Programs(t, testrelease.Latest))
}

func testStoreWrittenBy(t *testing.T, old string) {
	state, pos := t.TempDir(), ""
	if !t.Run("write", func(t *testing.T) {
		n := testprogram.Start(t, old, state, storeFlags...)
		n.Store(`"user":"`+zoe+`"`, "z1", `"ünï"`)
		n.Call("PUT", "/v1/users/bob/groups/news", "")
		n.Call("PUT", "/v1/users/bob/groups/shop:deals", "")
		for _, id := range strings.Fields("a1 a2 a3 a4 a5") {
			n.Store(`"user":"alice"`, id, "1")
		}
		for _, id := range strings.Fields("n1 n2 n3") {
			n.Store(`"group":"news"`, id, "1")
		}
		pos = testprogram.ParseFrame(n.Dial("user=alice").Until(`"a2"`)).Pos
		n.Call("POST", "/v1/jobs", `{"id":"sale","rate":1,"users":["1","2","3","4","5","6","7","8","9","10","11","12"],"data":1}`)
		n.Call("PATCH", "/v1/jobs/sale", `{"state":"paused"}`)
	}) {
		return
	}
	checkMessages(testprogram.Start(t, bin, state, storeFlags...), pos)
}

// expectMessages connects a client, and compares the IDs of its messages up to the message last.
func expectMessages(n *testprogram.Node, query, last, want string) {
	n.T.Helper()
	s := n.Dial(query)
	s.Until(`"id":"` + last + `"`)
	// An earlier start of the node may have had ordinary messages, so one gap may come first.
	if got := strings.TrimPrefix(s.IDs(), "gap "); got != want {
		n.T.Errorf("%s got %q, want %q", query, got, want)
	}
}
