package config

import (
	"maps"
	"strings"
	"testing"
)

func TestConfigurationWithFormerKnobsLoads(t *testing.T) {
	load := func(file, env, args string) (Config, error) {
		return place{env: map[string]string{"HOME": "/h", "PUSHD_KNOB": env}, files: map[string]string{FileDefault: "[knobs]\n" + file}}.load(args)
	}
	f := func(file, env, args, want string) {
		t.Helper()
		if c, err := load(file, env, args); err != nil || !maps.Equal(c.Knobs, map[string]string{"inbox.items_max": want}) {
			t.Errorf("file %q, environment %q, flags %q: %v, %v; want the value %s", file, env, args, c.Knobs, err, want)
		}
	}
	f("loop.queue_items_max = 1", "", "", "1")
	f("inbox.items_max = 1\nfleet.names_max = 2048\nqueue.stored.policy = 'coalesce'", "fleet.names_max=4096", "--knob queue.stored.policy=coalesce", "1")
	f("loop.queue_items_max = 1", "inbox.items_max=2", "", "2")
	f("inbox.items_max = 1", "loop.queue_items_max=2", "", "2")
	f("inbox.items_max = 1", "", "--knob loop.queue_items_max=3", "3")
	f("", "loop.queue_items_max=2", "--knob inbox.items_max=3", "3")

	if _, err := load("inbox.items_max = 1\nloop.queue_items_max = 2\n", "", ""); err == nil || !strings.Contains(err.Error(), "already set under its other name") {
		t.Errorf("a file with both names: %v", err)
	}
}
