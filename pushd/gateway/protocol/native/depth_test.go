package native

import (
	"errors"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
)

func TestDepthOfUpIsLimited(t *testing.T) {
	f := func(data, want string) {
		t.Helper()
		c, err := ParseCommand([]byte(`{"type":"up","ref":1,"data":` + data + `}`))
		got := ""
		if e, ok := errors.AsType[*protocol.CommandError](err); ok {
			got = e.Code
		}
		if got != want || string(c.Ref) != "1" {
			t.Errorf("%.20s: code %q and ref %s, want %q", data, got, c.Ref, want)
		}
	}
	nest := func(n int) string { return strings.Repeat("[", n) + strings.Repeat("]", n) }
	f(nest(DepthMax), "")
	f(nest(DepthMax+1), "too_deep")
	f(`{"a":`+nest(DepthMax)+`}`, "too_deep")
	f(`"\"`+nest(1000)+`"`, "")
	f(`[`+nest(200)+`,`+nest(200)+`]`, "")
}
