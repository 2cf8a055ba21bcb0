package message

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/security/pki"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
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

func TestKeyAsWindowsSavesIt(t *testing.T) {
	key, err := pki.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "key")
	for name, saved := range tlstest.AsWindowsSaves([]byte(key)) {
		if err := os.WriteFile(file, saved.Content, 0o600); err != nil {
			t.Fatal(err)
		}
		method, _, err := ReadKey(file)
		if saved.Cause == "" && (err != nil || method.Alg() != "ES256") || saved.Cause != "" && (err == nil || !strings.Contains(err.Error(), saved.Cause)) {
			t.Errorf("%s: got %v and %v, want the error %q", name, method, err, saved.Cause)
		}
	}
}
