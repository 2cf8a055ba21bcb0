package config

import (
	"io"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/settings"
)

func TestOnlyClearMistakesInVariablesStopTheStart(t *testing.T) {
	f := func(name, suggestion string, args ...string) {
		t.Helper()
		p := place{env: map[string]string{"HOME": "/h"}}
		var errs strings.Builder
		var warnings settings.Warnings
		_, serve, _ := Command(args, settings.World{Getenv: p.getenv, Environ: []string{name + "=x"}, Warn: warnings.Add,
			ReadFile: p.readFile, Stdout: io.Discard, Stderr: &errs}, registry())
		warned := serve && len(warnings) == 1 && strings.Contains(warnings[0], name)
		refused := !serve && strings.Contains(errs.String(), name+"; did you mean "+suggestion+"?")
		if suggestion == "" && !warned || suggestion != "" && !refused {
			t.Errorf("%s: got %q and the warnings %q, want the suggestion %q", name, errs.String(), warnings, suggestion)
		}
	}
	f("PUSHD_KONB", "PUSHD_KNOB")
	f("PUSHD_KNBO", "PUSHD_KNOB")
	f("PUSHD_AUHT", "PUSHD_AUTH")
	f("PUSHD_AUTH_MODE", "PUSHD_AUTH")
	f("PUSHD_AUTH_ISSUER", "PUSHD_AUTH_JWT_ISSUER")
	f("PUSHD_JWT_ISSUER", "PUSHD_AUTH_JWT_ISSUER")
	for _, name := range []string{"PUSHD_KNOB_GROUPS_PUBLIC", "PUSHD_KNOBS_GROUPS_PUBLIC", "PUSHD_GROUPS_PUBLIC", "PUSHD_KNOB_groups.public"} {
		f(name, "PUSHD_KNOB=groups.public=VALUE")
		f(name, "", "--knob", "groups.public=x")
	}
	f("PUSHD_NODE_NAM", "", "--node-name", "x")
	for _, name := range []string{"KEEPER_TOKEN", "EVENTS_SECRET", "AUTH_JWT_SECRET", "LISTEN_PORT", "PORT", "DIR", "API_KEY", "KNOB_FILE"} {
		f("PUSHD_"+name, "")
	}
}
