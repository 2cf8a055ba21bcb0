package message

import (
	"os"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/pushctl/app"
)

// token runs pushctl token and returns what it prints.
func token(code int, args ...string) (string, bool) {
	var out, errs strings.Builder
	e := app.Blank()
	e.Out, e.Err = &out, &errs
	got := app.Run(append([]string{"token"}, args...), e, Token)
	return strings.TrimSpace(out.String() + errs.String()), got == code
}

func TestTokenRefusesReservedNames(t *testing.T) {
	for _, args := range [][]string{{"--sub", "pushd-probe-check-a"}, {"--sub", "ann", "--claim", `logins=["pushd-probe-check-a"]`}} {
		said, refused := token(2, append(args, "--key", os.DevNull)...)
		if !refused || !strings.Contains(said, "reserved name") {
			t.Errorf("%q: got %q, want a usage error about the name", args, said)
		}
	}
}
