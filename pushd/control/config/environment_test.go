package config

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/internal/text/textlist"
)

func TestUnknownVariablesNeverStopTheStart(t *testing.T) {
	for _, name := range []string{"PUSHD_TOKEN_FILE", "PUSHD_KONB", "PUSHD_AUTH_MODE", "PUSHD_JWT_ISSUER", "PUSHD_GROUPS_PUBLIC", "PUSHD_PORT"} {
		p := place{env: map[string]string{"HOME": "/h"}}
		var errs strings.Builder
		var warnings settings.Warnings
		c, serve, _ := Command(nil, settings.World{Getenv: p.getenv, Environ: []string{name + "=x"}, Warn: warnings.Add,
			ReadFile: p.readFile, Stdout: io.Discard, Stderr: &errs}, registry())
		if !serve || len(warnings) != 1 || !slices.Equal(c.UnknownVariables, []string{name}) {
			t.Errorf("%s: got %q, the warnings %q and the names %q", name, errs.String(), warnings, c.UnknownVariables)
		}
	}
}

func TestListsInTheFile(t *testing.T) {
	const file = `apps = "shop=https://shop.example/events?kinds=a,b"
events.secret_file = "/secret"
knobs."groups.public" = ["staff party", "news"]`
	c, _ := program().Load(nil, func(string) string { return "" }, func(string) ([]byte, error) { return []byte(file), nil })
	if got := textlist.Split(c.Knobs["groups.public"]); !slices.Equal(got, []string{"staff party", "news"}) || len(c.Apps) != 1 {
		t.Errorf("got the groups %q and the applications %q", got, c.Apps)
	}
}
