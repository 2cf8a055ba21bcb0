//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
)

func TestTeeRunTriesAFile(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	keeper := keepers.Addresses()[0]
	from := production(t, nodeOptions{keeper: keeper, flags: []string{"--fleet", "off", "--label", "app=shop"}})
	from.crowd(t, "u-", 40, "fast", "ws")
	eventually(t, "the keepers know the node", func() bool {
		nodes, _ := keepers.Client().Nodes(t.Context(), keeperapi.Read{})
		return len(nodes) == 1
	})
	run := func(text string) *command {
		file := filepath.Join(t.TempDir(), "fleet.toml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return begin(t, "--keeper", keeper, "tee", "run", "--from", from.admin, "--file", file, "--report", "none")
	}
	says := func(c *command, parts ...string) {
		t.Helper()
		for _, part := range parts {
			if all := c.out.String() + c.err.String(); !strings.Contains(strings.Join(strings.Fields(all), " "), part) {
				t.Errorf("the output lacks %q:\n%s", part, all)
			}
		}
	}
	const untriable = "['app=chat']\ngc.percent = 50\n[fleet]\nheartbeat.ws.timeout = '90s'\nconfig.token_secret = { env = 'UNSET' }\npresence.groups = ['room:*']\n"
	notes := []string{"not tried: gc.percent on app=chat, because the mirrored node's value stays the same", "not tried: heartbeat.ws.timeout, because a shadow lacks",
		"not tried: config.token_secret", "not tried: config.settings"}

	c := run(untriable)
	if code := c.wait(t, patience); code != 3 {
		t.Errorf("exit %d", code)
	}
	says(c, append(notes, "nothing that a shadow can try")...)

	// The label's value wins on the mirrored node, as it would after pushctl apply.
	c = run(untriable + "user.sessions_max = 9\n['app=shop']\nuser.sessions_max = 5\nconns.max = 190")
	eventually(t, "the experiment measures", func() bool { return strings.Contains(c.out.String(), "A/B ") || !c.Running() })
	says(c, notes...)
	sockets, _ := filepath.Glob(filepath.Join(c.tmp, "*", "*.sock"))
	if len(sockets) != 2 {
		t.Fatalf("sockets %q:\n%s%s", sockets, c.out.String(), c.err.String())
	}
	tried := pushdapi.New(sockets[1], pushdapi.Options{Timeout: patience})
	defer tried.Close()
	for name, want := range map[string]string{"user.sessions_max": "5", "conns.max": "190", "gc.percent": "200%"} {
		if k, err := tried.Knob(t.Context(), name); err != nil || k.Value != want {
			t.Errorf("the shadow has %+v, want %s: %v", k, want, err)
		}
	}
}
