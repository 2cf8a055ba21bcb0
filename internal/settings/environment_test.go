package settings

import (
	"fmt"
	"io/fs"
	"strings"
	"testing"
)

// understand starts the oven with some variables, and returns its lists and everything that it reported.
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
	return fmt.Sprint(c.Racks, c.Timers), out.String(), ok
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
	f("OVEN_RACKS=top # not bottom", "[top] map[]", "warning: the text from # on in the variable OVEN_RACKS")
	f("OVEN_RACKS=\"top\"\t#bottom", "[top] map[]", "OVEN_RACKS")
	f("OVEN_RACKS=top # first\nbottom", "[top bottom] map[]", "OVEN_RACKS")
	f("OVEN_TIMER=a=1; b=news # not staff", "[] map[a:1 b:news]", "OVEN_TIMER")
	f("OVEN_RACKS=#top,c#, rack#2", "[#top c# rack#2] map[]", "")
	f("OVEN_RACKS=top# not bottom", "refused", "unclear whether the # in OVEN_RACKS")
	f("OVEN_RACKS=top#not bottom", "refused", "OVEN_RACKS")
	f("OVEN_RACKS=# not bottom", "refused", "OVEN_RACKS")
	f("OVEN_TIMER=a=1 # short; b=2", "refused", "OVEN_TIMER")
}

func TestCommentInAFlagIsRefused(t *testing.T) {
	if _, said, ok := understand([]string{"--racks", "top # not bottom"}); ok || !strings.Contains(said, "racks") {
		t.Errorf("got ok = %v and %q, want a refusal that names the setting", ok, said)
	}
}

func TestUnknownVariables(t *testing.T) {
	f := func(starts bool, says string, environ ...string) {
		t.Helper()
		_, said, ok := understand(nil, environ...)
		if ok != starts || !strings.Contains(said, says) || (said == "") != (says == "") {
			t.Errorf("%q: got ok = %v and %q, want %v and %q", environ, ok, said, starts, says)
		}
	}
	f(false, "there is no variable OVEN_TIMERS; did you mean OVEN_TIMER?", "OVEN_TIMERS=a=1")
	f(false, "did you mean OVEN_RACKS?", "OVEN_RAKCS=top")
	f(false, "did you mean OVEN_MODE?", "OVEN_MODE_MAIN=grill")
	f(true, "warning: the variable OVEN_TIMERS", "OVEN_TIMERS=a=1", "OVEN_TIMER=a=1")
	f(true, "warning: the variable OVEN_VERSION", "OVEN_VERSION=1")
	f(true, "warning: the variable OVEN_FUN", "OVEN_FUN=1")
	f(true, "warning: the variable OVEN_N", "OVEN_N=true")
	f(true, "", "OVEN_CONFIG=", "OVEN_RAKCS=", "OVENS=2", "HOME=/root")
	f(true, "", "OVEN_SERVICE_HOST=10.0.0.1", "OVEN_SERVICE_PORT=80", "OVEN_SERVICE_PORT_HTTP=80", "OVEN_PORT=tcp://10.0.0.1:80",
		"OVEN_DOOR_PORT=tcp://10.0.0.2:80", "OVEN_PORT_80_TCP=tcp://10.0.0.1:80", "OVEN_PORT_80_TCP_ADDR=10.0.0.1")
}
