package message

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/pushctl/app"
)

func TestMisreadMessageIsNotSent(t *testing.T) {
	f := func(stdin, refusal string, args ...string) {
		t.Helper()
		var out strings.Builder
		e := app.Blank()
		e.In, e.Out, e.Err = strings.NewReader(stdin), &out, &out
		if app.Run(append([]string{"send", "--node", "127.0.0.1:0"}, args...), e, Send) == app.ExitFine || !strings.Contains(out.String(), refusal) {
			t.Errorf("%q with %q: %s", args, stdin, &out)
		}
	}
	f("\xff\xfe\x00\x00h\x00\x00\x00i\x00\x00\x00", "UTF-32", "ann", "-")
	f("\x00\x00\x00h\x00\x00\x00i", "UTF-32", "ann", "-")
	f("h\x00i\x00", "UTF-16 without a byte order mark", "ann", "-")
	f("", "not valid UTF-8", "ann", "caf\xe9")
	f("", "not UTF-8", "jos\xe9", "hi")
}

func TestListenSendsNoClientTokenToTheAPI(t *testing.T) {
	for token, want := range map[string]string{"header.claims.signature": "", "APISECRET": "APISECRET"} {
		o := &app.Options{Env: &app.Env{Getenv: func(string) string { return token }}}
		hideClientToken(o)
		if got := o.Getenv("PUSHCTL_TOKEN"); got != want {
			t.Errorf("%s: got %q, want %q", token, got, want)
		}
	}
}
