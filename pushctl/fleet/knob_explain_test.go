//go:build integration

package fleet

import (
	"regexp"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

func TestExplainAsksTheNodes(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, testnode.Embedded)
	n.Eventually("the node follows its keeper", func(s *pushdapi.Stats) bool { return s.Follow.Connected })
	other := testnode.Start(t, func(c *testnode.Config) { c.NodeName = "other" })
	env := map[string]string{"HOME": t.TempDir(), "LANG": "C.UTF-8", "PUSHCTL_NODE": n.PrivateAddr() + "," + other.PrivateAddr()}
	f := func(command string, exit int, want string) {
		t.Helper()
		var out strings.Builder
		e := app.Host()
		e.Out, e.Err, e.Terminal = &out, &out, false
		e.In, e.Getenv = strings.NewReader(strings.Repeat("hunter2", 5)), func(name string) string { return env[name] }
		got := app.Run(append([]string{"--keeper", n.KeeperSocket(), "--timeout", "1m"}, strings.Fields(command)...), e, Config, Knob)
		if got != exit || !regexp.MustCompile(want).MatchString(out.String()) || strings.Contains(out.String(), "hunter2") {
			t.Errorf("%s: exit status %d, want %d, %q and no secret:\n%s", command, got, exit, want, &out)
		}
	}
	f("knob set conns.max 77 --wait 1m", 0, "")
	f("config set token_secret - --wait 1m", 0, "")
	f("knob explain", 0, `(?s)hs256_secret_file on test\n  in effect  doc-\w+ +item token_secret\n.*conns.max on test\n  in effect  77 +knob fleet r\d+\n  overrides .* default\n.*more have their default`)
	f("knob explain auth.mode", 0, `(?s)^client authentication: .*  set with   auth.mode, --auth or PUSHD_AUTH\n  applies    when the node starts or is reloaded\nauth.mode on all 2 nodes\n  in effect  none +default\n$`)
	f("knob explain node_name --node other --local -o json", 0, `(?s)^\[\s+\{\s+"node": "other",\s+"name": "node_name",\s+"value": "other",[^{]*\}\s+\]`)
	f("knob explain conns.max --local --node test -o csv", 0, `test,conns.max,77,knob,fleet r`)
	f("knob explain conns.max -o json", 0, `"winner": "fleet"`)
	f("knob explain conns.max -o csv", 0, `^node,knob,value,winner,`)
	f("knob explain listen-tls", 0, `applies    live.*\nlisten_tls on `)
	f("knob explain PUSHD_CORS_ALLOW_ORIGINS", 0, `\ncors.allow_origins on `)
	f("knob explain token_secret", 0, `(?s)^doc-\w+ +from fleet r\d+.*shared secret of HS256`)
	for _, k := range nodeconfig.Keys() {
		for _, name := range []string{k.Name, k.Flag, k.Variable("pushd")} {
			want := regexp.QuoteMeta(k.Name) + `(?s).*in effect `
			if name == "log.level" { // also a knob, which the keepers explain
				want = `(?s)minimum level of.*in effect  info`
			}
			f("knob explain "+name, 0, want)
		}
	}
	f("knob explain conns.maxx", app.ExitFailed, "did you mean conns.max")
	f("knob explain nothing --local", app.ExitFailed, "there is no setting")
}

func TestSettingPointsToTheItemOfItsName(t *testing.T) {
	if text := strings.Join(table.Declaration(declared("apps")), "\n"); !strings.Contains(text, "pushctl knob explain config.apps") {
		t.Error(text)
	}
	if k := declared("state-dir"); k == nil || strings.Contains(strings.Join(table.Declaration(k), "\n"), "see also") {
		t.Errorf("state-dir is %v", k)
	}
}
