package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testrelease"
)

var storeFlags = []string{"--inbox", "1", "--app", "shop", "--presence-groups", "room:*"}

// useStore collects what a node with a store promises: frames, the server API, knobs and metrics.
func (l list) useStore(t *testing.T) {
	t.Helper()
	n := start(t, bin, "", storeFlags...)
	l.fields(t, "/v1/send", n.store(`"user":"ann"`, "first", "1"))
	ann := n.dial("user=ann&group=room:1")
	ann.until(`"first"`)
	for _, step := range [][2]string{{`"bind","group":"news"`, "ok"}, {`"nothing"`, "error"}, {`"ping"`, "pong"}} {
		ann.send(`{"ref":1,"type":` + step[0] + `}`)
		ann.until(`"type":"` + step[1] + `"`)
	}
	late := n.dial("user=bob&group=room:1&last=old-1")
	late.until(`"type":"gap"`)
	ann.until(`"type":"join","group":"room:1","user":"bob"`)
	n.store(`"group":"news"`, "second", "2")
	ann.until(`"second"`)
	for _, text := range append(ann.frames, late.frames...) {
		l.fields(t, "frame:"+cmp.Or(parseFrame(text).Type, "data"), text)
	}

	for _, call := range []string{
		"PUT /v1/users/cy/groups/news", "GET /v1/users/ann/messages", "GET /v1/groups/news/messages", "GET /v1/groups/room:1/members",
		"PUT /v1/groups/news/members/bob", `POST /v1/publish {"user":"ann","data":1}`, `POST /v1/send {"data":1}`,
		`POST /v1/jobs {"id":"sale","rate":1,"users":["a","b","c"],"data":1}`, "DELETE /v1/users/bob/sessions", "GET /v1/stats",
	} {
		words := strings.SplitN(call+" ", " ", 3)
		l.fields(t, "store:"+words[0]+":"+words[1], n.call(words[0], words[1], words[2]))
	}
	l.metrics(n.get("/metrics"))
	l.knobs(t, n.get("/v1/knobs"))
	l.openAPI(t, n.get("/v1/openapi.json"))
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

// checkMessages holds a node to the messages of the last release's sample. The position is after a2.
func checkMessages(n *node, pos string) {
	n.t.Helper()
	n.store(`"user":"nobody"`, "ready", "0")
	f := func(query, last, want string) {
		n.t.Helper()
		s := n.dial(query)
		s.until(`"id":"` + last + `"`)
		// An earlier start of the node may have had ordinary messages, so one gap may come first.
		if got := strings.TrimPrefix(s.ids(), "gap "); got != want {
			n.t.Errorf("%s got %q, want %q", query, got, want)
		}
	}
	f("user=alice&last="+pos, "a5", "a3 a4 a5")
	f("user=bob", "n3", "n1 n2 n3")
	if got := n.get("/v1/users/" + url.PathEscape(zoe) + "/messages"); !strings.Contains(got, `"ünï"`) {
		n.t.Errorf("%s has %s", zoe, got)
	}
	if got := n.get("/v1/users/bob/groups"); !strings.Contains(got, `["news","shop:deals"]`) {
		n.t.Errorf("bob follows %s", got)
	}
	if got := n.get("/v1/jobs/sale"); !strings.Contains(got, `"paused"`) || !strings.Contains(got, `"users":12`) {
		n.t.Errorf("the job is %s", got)
	}
}

// TestStoreWrittenByLastRelease has the release write the messages of its sample anew, because those expire.
func TestStoreWrittenByLastRelease(t *testing.T) {
	state, pos := t.TempDir(), ""
	old := testrelease.Programs(t, testrelease.Last)
	if !t.Run("write", func(t *testing.T) {
		n := start(t, old, state, storeFlags...)
		n.store(`"user":"`+zoe+`"`, "z1", `"ünï"`)
		n.call("PUT", "/v1/users/bob/groups/news", "")
		n.call("PUT", "/v1/users/bob/groups/shop:deals", "")
		for _, id := range strings.Fields("a1 a2 a3 a4 a5") {
			n.store(`"user":"alice"`, id, "1")
		}
		for _, id := range strings.Fields("n1 n2 n3") {
			n.store(`"group":"news"`, id, "1")
		}
		pos = parseFrame(n.dial("user=alice").until(`"a2"`)).Pos
		n.call("POST", "/v1/jobs", `{"id":"sale","rate":1,"users":["1","2","3","4","5","6","7","8","9","10","11","12"],"data":1}`)
		n.call("PATCH", "/v1/jobs/sale", `{"state":"paused"}`)
	}) {
		return
	}
	checkMessages(start(t, bin, state, storeFlags...), pos)
}

// TestSampleOfLastRelease starts today's node on the state that a node of the release left behind.
func TestSampleOfLastRelease(t *testing.T) {
	data, err := filepath.Abs("../testdata/" + testrelease.Last)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := command(dir, "tar", "-xJf", filepath.Join(data, "pushd-state.tar.xz"), "--no-same-owner"); err != nil {
		t.Fatal(err)
	}
	knobs, err := os.ReadFile(filepath.Join(data, "knobs.toml"))
	if err != nil {
		t.Fatal(err)
	}
	opened, restored := start(t, bin, filepath.Join(dir, "pushd-state"), storeFlags...), start(t, bin, "", storeFlags...)
	for _, n := range []*node{opened, restored} {
		n.eventually("its keeper knows it", func() bool {
			out, err := n.ctl(bin, "nodes", "-o", "json")
			return err == nil && strings.Contains(out, `"gw-1"`)
		})
	}
	if _, err := restored.ctl(bin, "keeper", "restore", filepath.Join(data, "keeper.backup"), "--why", "test"); err != nil {
		t.Error(err)
	}
	_, values, _ := strings.Cut(string(knobs), "\n") // after the comment
	for _, n := range []*node{opened, restored} {
		if out, _ := n.ctl(bin, "knob", "export"); !strings.HasSuffix(out, values) {
			t.Errorf("knobs:\n%s\nwant\n%s", out, values)
		}
		if out, _ := n.ctl(bin, "keeper", "tokens"); !strings.Contains(out, "shop:*") {
			t.Errorf("tokens:\n%s", out)
		}
		if out, _ := n.ctl(bin, "knob", "import", filepath.Join(data, "knobs.toml")); !strings.Contains(out, "nothing to change") {
			t.Errorf("import:\n%s", out)
		}
	}
	// The sample's job ends a week after it was written. TestStoreWrittenByLastRelease does not age.
	if time.Now().Before(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)) {
		checkMessages(opened, "my3j8kwp-0-1798235922249")
	}
}
