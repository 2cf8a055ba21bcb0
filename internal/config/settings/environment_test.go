package settings

import (
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/text/textlist"
)

// understand starts the oven with some variables, and returns its name, its lists and everything that it reported.
func understand(args []string, environ ...string) (values, said string, ok bool) {
	var out strings.Builder
	c, ok, _ := program().Understand(args, World{Environ: environ, Stderr: &out,
		Warn:     func(text string) { fmt.Fprintln(&out, "warning:", text) },
		ReadFile: func(string) ([]byte, error) { return nil, fs.ErrNotExist },
		Getenv: func(name string) string {
			for _, entry := range environ {
				if value, found := strings.CutPrefix(entry, name+"="); found {
					return value
				}
			}
			return ""
		}})
	return fmt.Sprintf("%s %v %v", c.Name, c.Racks, c.Timers), out.String(), ok
}

func TestCommentsInVariables(t *testing.T) {
	f := func(entry, want, says string) {
		t.Helper()
		got, said, ok := understand(nil, entry)
		if !ok {
			got = "refused"
		}
		if got != want || !strings.Contains(said, says) || (said == "") != (says == "") {
			t.Errorf("%q: got %s and %q, want %s and %q", entry, got, said, want, says)
		}
	}
	f("OVEN_NAME=/data/disk #2", "/data/disk #2 [] map[]", "warning: the variable OVEN_NAME")
	f("OVEN_NAME= # todo", "# todo [] map[]", "warning: the variable OVEN_NAME")
	f("OVEN_NAME=https://a.example/#b", "https://a.example/#b [] map[]", "")
	f("OVEN_RACKS=#a, #b", "o [#a #b] map[]", "")
	f("OVEN_RACKS=#top,c#, rack#2", "o [#top c# rack#2] map[]", "")
	f("OVEN_TIMER=a=news, #random; b=2", "o [] map[a:news, #random b:2]", "")
	f("OVEN_TRAYS=2 # small", "refused", `trays: "2 # small"`)
	f("OVEN_MODE=grill# hot", "refused", `mode.main: "grill# hot"`)
	f("OVEN_RACKS=top # not bottom", "refused", `racks: has a comment or a stray blank in "top # not bottom"`)
	for _, list := range []string{"\"top\"\t#not bottom", "top # first\nbottom", "top# not bottom", "top#not bottom", "# not bottom", "top // was a,b", "top ; not bottom", "top -- not bottom"} {
		f("OVEN_RACKS="+list, "refused", "(from env OVEN_RACKS)")
	}
}

func TestCommentsInTheListsOfAFile(t *testing.T) {
	for value, accepted := range map[string]bool{`"top # not bottom"`: false, `["top", "//"]`: false, `["#a", "#b"]`: true, `"/disk #2/cert.pem"`: true} {
		_, err := load("", "racks = "+value, "")
		if (err == nil) != accepted {
			t.Errorf("%s: got %v, want accepted = %v", value, err, accepted)
		}
	}
}

func TestListsOfEverySource(t *testing.T) {
	f := func(file string, args []string, want ...string) {
		t.Helper()
		p := program()
		c, err := p.Load(args, func(string) string { return "" }, func(string) ([]byte, error) { return []byte(file), nil })
		if (err != nil) != (want == nil) || err == nil && !slices.Equal(c.Racks, want) {
			t.Errorf("%s %q: got %q and %v, want %q", file, args, c.Racks, err, want)
		}
		racks := p.Keys[slices.IndexFunc(p.Keys, func(k Key[oven]) bool { return k.Name == "racks" })].Value
		if err == nil && (!slices.Equal(racks.Typed(&c).([]string), want) || !slices.Equal(textlist.Split(racks.Text(&c)), want)) {
			t.Errorf("%s %q is passed on as %q, and printed as %s", file, args, racks.Typed(&c), racks.Text(&c))
		}
	}
	f(`racks = ["top left", "a,b"]`, nil, "top left", "a,b")
	f(`racks = "room:*, top left"`, nil, "room:*", "top left")
	f(`racks = '["a", "b"]'`, nil, "a", "b")
	f(`racks = "room:* lobby"`, nil)
	f("", []string{"--racks", `["top left","b"]`, "--racks", "#c #d"}, "top left", "b", "#c", "#d")
	f("", []string{"--racks", "news: *"})
}

func TestStoredListIsNotCheckedForComments(t *testing.T) {
	p := program()
	p.Overlay = func(*oven, func(string) ([]byte, error)) ([]byte, string) { return []byte(`racks = ["#"]`), "keepers" }
	c, err := p.Load(nil, func(string) string { return "" }, func(string) ([]byte, error) { return nil, fs.ErrNotExist })
	if err != nil || len(c.Racks) != 1 {
		t.Errorf("got %q and %v, want the stored list", c.Racks, err)
	}
}

func TestSlashAfterAnAddress(t *testing.T) {
	one, several := Host(func(c *oven) *string { return &c.Name }), Hosts(func(c *oven) *[]string { return &c.Racks })
	for text, want := range map[string]string{"k1:7411/": "k1:7411", "[::1]:7/": "[::1]:7", "k1/": "k1", "https://a/b/": "https://a/b/", "/run/k.sock": "/run/k.sock"} {
		for _, v := range []Value[oven]{one, several} {
			var c oven
			err := v.set(&c, []string{text})
			if err != nil || v.get(&c) != want {
				t.Errorf("%s: got %s and %v, want %s", text, v.get(&c), err, want)
			}
		}
	}
}

func TestCommentInAFlagIsRefused(t *testing.T) {
	if _, said, ok := understand([]string{"--racks", "top # not bottom"}); ok || !strings.Contains(said, "racks") {
		t.Errorf("got ok = %v and %q, want a refusal that names the setting", ok, said)
	}
}

func TestUnknownVariables(t *testing.T) {
	f := func(says string, environ ...string) {
		t.Helper()
		_, said, ok := understand(nil, environ...)
		if !ok || !strings.Contains(said, says) || (said == "") != (says == "") {
			t.Errorf("%q: got ok = %v and %q, want a start and %q", environ, ok, said, says)
		}
	}
	for _, name := range []string{"OVEN_TIMERS", "OVEN_RAKCS", "OVEN_MODE_MAIN", "OVEN_FUN", "OVEN_VERSION"} {
		f("warning: the variable "+name+" is not a setting", name+"=1")
	}
	f("", "OVEN_CONFIG=", "OVEN_RAKCS=", "OVENS=2", "HOME=/root")
	f("", "OVEN_SERVICE_HOST=10.0.0.1", "OVEN_SERVICE_PORT=80", "OVEN_SERVICE_PORT_HTTP=80", "OVEN_PORT=tcp://10.0.0.1:80",
		"OVEN_DOOR_PORT=tcp://10.0.0.2:80", "OVEN_PORT_80_TCP=tcp://10.0.0.1:80", "OVEN_PORT_80_TCP_ADDR=10.0.0.1")
}

func TestShortMappedNetworkIsRefusedUnlessStored(t *testing.T) {
	const network = "::ffff:10.0.0.0/8"
	p := Program[[]netip.Prefix]{Name: "oven",
		Default: func(func(string) string) []netip.Prefix { return nil },
		Sources: func(*[]netip.Prefix) Sources { return Sources{} },
		Check:   func(*[]netip.Prefix, func(string) ([]byte, error)) Problems { return nil },
		Keys:    []Key[[]netip.Prefix]{{Name: "trusted", Flag: "trusted", Value: Prefixes(func(c *[]netip.Prefix) *[]netip.Prefix { return c })}}}
	document := []byte(`trusted = ["` + network + `"]`)
	f := func(refused bool, args ...string) {
		t.Helper()
		_, err := p.Load(args, func(string) string { return "" }, func(path string) ([]byte, error) {
			if path != "oven.toml" {
				return nil, fs.ErrNotExist
			}
			return document, nil
		})
		if (err != nil) != refused || refused && !strings.Contains(err.Error(), "IPv4-mapped") {
			t.Errorf("%q: got %v, want refused = %v", args, err, refused)
		}
	}
	f(true, "--trusted", network)
	f(true, "--config", "oven.toml")
	f(false, "--trusted", "::ffff:10.0.0.0/104")
	p.Overlay = func(*[]netip.Prefix, func(string) ([]byte, error)) ([]byte, string) { return document, "keepers" }
	f(false)
}
