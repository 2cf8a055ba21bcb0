package config

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/internal/text/netlist"
	"github.com/pushfleet/pushfleet/internal/text/textlist"
)

// checkFile runs check-config with a file, and returns its errors and warnings.
func checkFile(text string) (c Config, said string) {
	var out strings.Builder
	r := registry()
	knob.NewWordList(r, knob.Spec{Name: "conns.deny"}, "NETWORK", netlist.ParseNetwork)
	c, _, _ = Command([]string{"check-config"}, settings.World{Getenv: place{env: map[string]string{"HOME": "/h"}}.getenv, Stdout: io.Discard, Stderr: &out,
		ReadFile: place{files: map[string]string{"/etc/pushd/pushd.toml": text}}.readFile, Warn: func(text string) { out.WriteString("warning: " + text) }}, r)
	return c, out.String()
}

func TestCommasAndLongValues(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		if _, said := checkFile(text); !strings.Contains(said, want) || want == "" && said != "" || len(said) > 500 {
			t.Errorf("%.80s: got %.600q, want %q", text, said, want)
		}
	}
	f(`knobs.conns.deny = ["192.0.2.0/24, 198.51.100.7"]`, "")
	f(`knobs.conns.deny = ["192.0.2.0/24, x"]`, `has "x"`)
	f(`knobs.groups.public = ["news", "a b"]`, "")
	f(`knobs.groups.public = ["news,sport"]`, "")
	long := strings.Repeat("a,", textlist.BytesMax/2+1)
	for _, key := range []string{"node_name", "listen", "knobs.groups.public"} {
		f(key+` = "`+long+`"`, "at most 1 MiB")
		f(key+` = ["`+long+`"]`, "at most 1 MiB")
	}
}

func TestDistinguishedNameIsOneAudience(t *testing.T) {
	f := func(value string, want ...string) {
		t.Helper()
		if c, _ := checkFile("auth.jwt.audiences = " + value); !slices.Equal(c.JWT.Audiences, want) {
			t.Errorf("%s: got %q, want %q", value, c.JWT.Audiences, want)
		}
	}
	f(`"CN=push,O=Shop"`, "CN=push,O=Shop")
	f(`"CN=push, O=Big Shop"`, "CN=push, O=Big Shop")
	f(`"web, app"`, "web", "app")
	f(`'["a=1","b"]'`, "a=1", "b")
}
