package message

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushctl/app"
)

func TestBannedUserGetsAnErrorFrame(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, `{"code":"barred","error":"the user is banned"}`)
	}))
	defer node.Close()
	f := func(format, proto, want string) {
		t.Helper()
		var out strings.Builder
		o := &app.Options{Format: format, Timeout: time.Minute, Env: &app.Env{Out: &out, Err: io.Discard, Now: time.Now}}
		l := &listener{Options: o, print: o.Printer(frameColumns()...), user: "ann", proto: proto, base: node.Listener.Addr().String()}
		err := l.run(t.Context())
		if err == nil || !strings.Contains(err.Error(), "refused with 403: the user is banned") || out.String() != want {
			t.Errorf("%s over %s: got %q and %v, want %q and the status", format, proto, out.String(), err, want)
		}
	}
	for _, proto := range []string{"ws", "sse", "stream", "poll"} {
		f("ndjson", proto, `{"type":"error","code":"barred","message":"the user is banned"}`+"\n")
	}
	f("table", "ws", "")
}
