package setup

import (
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

func FuzzParseToken(f *testing.F) {
	for _, keepers := range [][]string{{"10.0.0.1:7410", "[fd00::1]:7410"}, {"127.0.0.1:7410"}, {"http://gw-1:7410"}, {"/run/k.sock"}} {
		token, _ := newToken("", strings.Repeat("0", 64), keepers, time.Time{})
		f.Add(token.String())
	}
	f.Fuzz(func(t *testing.T, text string) {
		token, err := parseToken(text)
		if err != nil {
			return
		}
		if again, err := parseToken(token.String()); err != nil || !reflect.DeepEqual(again, token) {
			t.Errorf("%+v is read back as %+v, %v", token, again, err)
		}
		for _, k := range token.keepers {
			if _, _, base := keeperapi.Target(k); !strings.HasPrefix(base, "https://") {
				t.Errorf("the secret would be sent to %s", base)
			}
		}
	})
}

func TestInitWarnsOfAnAddressThatTheHostLacks(t *testing.T) {
	for address, want := range map[string]bool{"203.0.113.9": true, "gw-1.example": false} {
		var out strings.Builder
		e, home := app.Blank(), t.TempDir()
		e.Out, e.Err, e.Hostname = &out, &out, "gw-1"
		e.Getenv = func(name string) string { return map[string]string{"XDG_CONFIG_HOME": home}[name] }
		code := app.Run([]string{"init", "--root", t.TempDir(), "--address", address}, e, Init)
		if code != 0 || strings.Contains(out.String(), "does not have the address") != want {
			t.Errorf("%s: exit %d\n%s", address, code, out.String())
		}
	}
}

// TestInit writes below a root, and contacts nothing.
func TestInit(t *testing.T) {
	home, root := t.TempDir(), t.TempDir()
	write := func(path, text string) string {
		if err := writeConfig(path, text); err != nil {
			t.Fatal(err)
		}
		return path
	}
	const mine = "format = 1\n# my notes\n[contexts.fleet]\nnodes = [\"/a.sock\"]\n"
	contexts := write(filepath.Join(home, "pushctl/config.toml"), mine)
	f := func(says string, exit int, flags ...string) {
		t.Helper()
		var out strings.Builder
		e := app.Blank()
		e.Out, e.Err, e.Hostname = &out, &out, "gw-1.example"
		e.Getenv = func(name string) string { return map[string]string{"XDG_CONFIG_HOME": home}[name] }
		if code := app.Run(append([]string{"init", "--root", root, "--address", "gw-1.example"}, flags...), e, Init); code != exit || !strings.Contains(out.String(), says) {
			t.Errorf("%v: exit %d\n%s", flags, code, out.String())
		}
	}
	f("only public keys", 2, "--auth-jwt-keys", write(home+"/jwks", `{"keys":[{"kty":"oct","k":"c2VjcmV0"}]}`))
	f("give both", 2, "--ca-cert", contexts)
	f("not a valid name", 2, "--name", "a b")
	if entries, _ := os.ReadDir(root); len(entries) > 0 {
		t.Errorf("a refused command has left %v", entries)
	}
	f("Saved the context fleet-2", 0)
	f("run pushctl invite", 0)
	f("already set up", 1, "--name", "gw-2")
	if text, _ := os.ReadFile(contexts); !strings.HasPrefix(string(text), strings.Replace(mine, "\n", "\ncurrent = \"fleet-2\"\n", 1)) {
		t.Errorf("the contexts are\n%s", text)
	}
	for _, dir := range []string{root, filepath.Join(home, "pushctl")} {
		_ = filepath.Walk(dir, func(path string, i fs.FileInfo, _ error) error {
			if text, _ := os.ReadFile(path); (strings.Contains(string(text), "PRIVATE KEY") || i.Name() == "token") && i.Mode().Perm() != 0o600 {
				t.Errorf("%s has the mode %s", path, i.Mode())
			}
			return nil
		})
	}
}
