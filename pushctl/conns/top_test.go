package conns

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

func TestFilterListsTheBusiestIfNoneWaits(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		top := pushdapi.Top{By: r.FormValue("by"), Connections: 1}
		if top.By == "out" {
			top.Rows = []pushdapi.ConnRow{{User: "chatty", Out: 50}}
		}
		json.NewEncoder(w).Encode(top)
	}))
	defer node.Close()
	f := func(want bool, args ...string) {
		t.Helper()
		var out strings.Builder
		e := app.Blank()
		e.Out, e.Err = &out, &out
		code := app.Run(append([]string{"--node", node.URL, "--timeout", "1m", "top"}, args...), e, Top)
		if code != app.ExitFine || strings.Contains(out.String(), "chatty") != want {
			t.Errorf("%v: %s", args, &out)
		}
	}
	f(true, "--where", `proto == "sse"`)
	f(false, "--where", `proto == "sse"`, "--by", "wait")
	f(false)
}
