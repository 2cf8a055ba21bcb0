package config

import (
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/config/settings"
)

func TestExplain(t *testing.T) {
	files := map[string]string{
		FileDefault: "listen = ['127.0.0.1:1']\npresence.groups = ['file']\nstate_dir = '/state'\nadmin_socket = '/admin.sock'\nlog.level = 'warn'\n" +
			"nats = 'nats://ann:hunter2@nats.example'\n[knobs]\n'queue.max' = 2",
		"/state/settings.toml": "listen = ['127.0.0.1:2']\npresence.groups = ['item']",
	}
	env := map[string]string{"PUSHD_LISTEN": "127.0.0.1:3", "PUSHD_KNOB": "queue.max=3", "PUSHD_NATS": "bob:hunter2@nats.example:4222"}
	var said strings.Builder
	c, serve, _ := Command([]string{"--listen", "127.0.0.1:4", "--nats", "nats://hunter2@nats.example"}, settings.World{Stdout: io.Discard, Stderr: &said,
		Getenv: func(name string) string { return env[name] },
		ReadFile: func(path string) ([]byte, error) {
			if files[path] == "" {
				return nil, fs.ErrNotExist
			}
			return []byte(files[path]), nil
		}}, nil)
	if !serve {
		t.Fatal(&said)
	}
	started := []knob.State{{Name: "queue.max", Value: "3", Source: KnobSource}, {Name: "log.level", Value: "warn", Source: KnobSource}, {Name: "gc.percent", Value: "50", Source: "env GOGC"}}
	current := []knob.State{{Name: "queue.max", Default: "1", Value: "9", Source: "group r7", Why: "set for app=shop"}, {Name: "log.level", Default: "info", Value: "warn", Source: KnobSource},
		{Name: "gc.percent", Default: "100", Value: "70", Source: "admin"}, {Name: "config.pusher", Value: "doc-1"}, {Name: "config.certificates", Value: knob.NoDocument}}
	latest := &c
	f := func(name, want string) {
		t.Helper()
		all := c.Explain(latest, started, current)
		s := all[slices.IndexFunc(all, func(s pushdapi.Setting) bool { return s.Name == name })]
		if got := fmt.Sprint(s.SettingValue, s.Overrides); got != want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, want)
		}
		if text, _ := json.Marshal(all); strings.Contains(string(text), "hunter2") {
			t.Fatalf("a secret is shown: %s", text)
		}
	}
	f("listen", "{127.0.0.1:4 flag --listen} [{127.0.0.1:3 variable PUSHD_LISTEN} {127.0.0.1:2 settings } {127.0.0.1:1 file /etc/pushd/pushd.toml:1} {127.0.0.1:7400 default }]")
	f("presence.groups", "{item settings } [{file file /etc/pushd/pushd.toml:2} { default }]")
	f("queue.max", "{9 knob group r7 for app=shop} [{3 variable PUSHD_KNOB} {2 file /etc/pushd/pushd.toml:8} {1 default }]")
	f("log.level", "{warn file /etc/pushd/pushd.toml:5} [{info default }]")
	f("gc.percent", "{70 knob --local} [{50 variable GOGC} {100 default }]")
	f("pusher_apps", "{doc-1 item pusher} [{ default }]")
	f("tls.cert", "{ default } []")

	next, err := c.FleetSettings.Reload([]byte("listen = ['127.0.0.1:5']\npresence.groups = ['item']"))
	if err != nil || !c.SameFleetSettings(&next) {
		t.Fatal(err)
	}
	latest = &next
	f("listen", "{127.0.0.1:4 flag --listen} [{127.0.0.1:3 variable PUSHD_LISTEN} {127.0.0.1:5 settings } {127.0.0.1:1 file /etc/pushd/pushd.toml:1} {127.0.0.1:7400 default }]")

	for _, k := range keys() {
		if k.Item != "" && !slices.Contains(configitem.Names(), k.Item) {
			t.Errorf("the unknown item %s replaces the key %s", k.Item, k.Name)
		}
	}
}
