//go:build integration

package fleet

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

func (o *operator) untilANode(what string, f func(keeperapi.NodeInfo) bool) {
	o.Helper()
	keeper := o.node.Keeper()
	testwait.For(30*time.Second).Until(o.T, what, func() bool {
		nodes, _ := keeper.Nodes(o.Context(), keeperapi.Read{})
		return slices.ContainsFunc(nodes, f)
	})
}

func TestRevertDuringARolloutIsNoSuccess(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	base := o.file("base.toml", "[fleet]\nqueue.messages_max = 100")
	o.run("apply "+base, 0)
	o.run("apply --prune --plan 1,all --soak 1h --no-wait "+base+" "+o.file("bad.toml", "[fleet]\nqueue.messages_max = 7"), 0)
	o.holds("queue.messages_max", "7")
	for _, flags := range []string{"--prune --plan 1,all", "--prune --check", "--check", ""} {
		o.run("apply "+base+" "+flags, 1, "pushctl knob rollout abort ro")
	}
	other := o.file("other.toml", "[fleet]\ngc.percent = 70")
	o.run("apply "+other, 0)
	o.run("apply --now --all --why revert "+base, 0, "aborted the rollout ro")
	o.holds("queue.messages_max", "100")

	// --prune would remove what a rollout adds.
	o.run("knob set user.sessions_max 9 --plan all --soak 1h --no-wait", 0)
	o.run("apply --check "+base+" "+other, 0)
	o.run("apply --check --prune "+base+" "+other, 1, "pushctl knob rollout abort ro")
}

func TestApplyKeepsTheTokenOfNodesAndWaitsForThem(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	var result applied
	out := o.run("apply -o json "+o.file("tokens", "[tokens.nodes]\nrole = 'operate'\n[tokens.unused]\nrole = 'operate'"), 0)
	if err := json.Unmarshal([]byte(out), &result); err != nil {
		t.Fatal(err)
	}
	second := testnode.Start(t, func(c *testnode.Config) {
		c.NodeName = "gw-2"
		c.Keeper.Addresses, c.Keeper.TokenFile, c.Keeper.Labels = []string{o.api}, o.file("token", result.NewTokens["nodes"]), []string{"zone=b"}
	})
	second.Eventually("the node follows its keeper", func(s *pushdapi.Stats) bool { return s.Follow.Connected })

	o.run("apply --undo "+table.Rev(result.Revision), 1, "gw-2 reaches the keepers with the token nodes")
	o.run("apply "+o.file("down", "[tokens.nodes]\nrole = 'read'"), 1, "gw-2 reaches the keepers with the token nodes")
	o.run("apply "+o.file("over", "[tokens.nodes]\nrole = 'operate'\nexpires = 2001-01-01"), 1, "gw-2 reaches the keepers with the token nodes")
	o.run("apply "+o.file("soon", "[tokens.nodes]\nrole = 'operate'\nexpires = 2101-01-01"), 1, "gw-2 reaches the keepers with the token nodes")
	file := o.file("fleet.toml", "[fleet]\ngc.percent = 70")
	o.run("apply --prune --plan all --soak 0s "+file, 0, "the token nodes stays, because nodes reach", "- token unused")
	o.run("apply --prune --check "+file, 0, "the token nodes stays")

	// Only the single command takes the token away.
	ops := strings.TrimSpace(o.run("keeper tokens add ops --role operate", 0))
	if _, err := keeperapi.NewClient([]string{o.api}, keeperapi.ClientOptions{Token: ops, Timeout: time.Minute}).WhoAmI(t.Context()); err != nil {
		t.Fatal(err)
	}
	o.untilANode("gw-2 has reported its revision", func(n keeperapi.NodeInfo) bool { return n.ID == "gw-2" && n.Current })
	o.run("keeper tokens remove nodes", 0)
	o.untilANode("gw-2 is offline", func(n keeperapi.NodeInfo) bool { return n.ID == "gw-2" && !n.Connected })
	o.run("apply --prune "+file, 1, "gw-2 is offline and may need the token ops")

	o.run("apply "+o.file("elsewhere", "['zone=a']\nuser.sessions_max = 9"), 0)
	next := o.file("next", "[fleet]\ngc.percent = 80")
	o.run("apply --wait 1s "+next, 3, "on gw-2, r", "the node is offline")
	o.run("apply --wait 1s "+next, 3, "nothing to change", "the node is offline")
	o.run("apply --wait 0s --check "+next, 1, "the node is offline")
}

func TestCheckReportsALocalValue(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	file := o.file("fleet.toml", "[fleet]\nqueue.messages_max = 100")
	o.run("apply "+file, 0)
	o.run("--node "+o.node.PrivateAddr()+" knob set queue.messages_max 5 --local", 0)
	o.untilANode("the node reports its value", func(n keeperapi.NodeInfo) bool { return len(n.Drift) > 0 })
	const cause = "queue.messages_max is 5 instead of 100: it was set locally on the node; replace it with pushctl knob set"
	o.run("apply --check "+file, 1, cause)
	o.run("apply "+file, 0, "warning: on ", cause)
	o.run("apply --check "+o.file("other", "[fleet]"), 0)
}

// The operator fails the test if any output has "s3cret".
func TestReferencesAreNeverPrinted(t *testing.T) {
	t.Parallel()
	backEnd := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(backEnd.Close)
	o := newOperator(t)
	o.env["HOOK"], o.env["U"] = hookSecret, backEnd.URL+"/hooks/s3cret"
	const fields = "url = { env = 'U' }\nsecrets = [{ env = 'HOOK' }]\n"
	file := o.file("fleet.toml", "[fleet.config.webhook]\n"+fields+"[fleet.config.apps.shop]\n"+fields)
	o.run("apply --dry-run -o json "+file, 0)
	out := o.run("apply "+file, 0, "+ webhook: url = xxxxx")
	o.run("config get webhook", 0)
	o.run("config export", 0, `url = { file = "secrets/webhook.url", if_missing = "keep" }`)
	o.run("apply --check "+file, 0)
	o.env["U"] = "ftp://127.0.0.1/s3cret"
	o.run("apply "+file, 1, "would reject")
	o.run(undoLine.FindStringSubmatch(out)[1], 0, "- webhook: url = xxxxx")

	o.env["KEY"], o.env["NET"] = "s3cret-key", "192.0.2.77"
	file = o.file("public", "[fleet]\nconfig.deny = { env = 'NET' }\nconfig.pusher.old = { id = '1', key = { env = 'KEY' }, secrets = [{ env = 'HOOK' }] }")
	for _, flags := range []string{"--dry-run", "--dry-run -o json", "--plan all --soak 0s"} {
		if out := o.run("apply "+file+" "+flags, 0, "old.key = xxxxx"); strings.Contains(out, o.env["NET"]) {
			t.Errorf("%s prints an entry of a reference", flags)
		}
	}
}

func TestApplyDescribesItsChanges(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	o.run("knob set queue.messages_max 301", 0)
	o.run("knob set queue.messages_max 64 --for 1h", 0)
	out := o.run("apply "+o.file("fleet.toml", "[fleet]\nqueue.messages_max = 300\ngroups.public = ['staff party']\n[tokens.orders]\nrole = 'publish'\nonly = ['send']\nusers = ['shop:*']\ngroups = ['a b']"), 0,
		"301 → 300", `["staff party"]`, `+ token orders: publish, only send, users "shop:*", groups "a b"`)
	o.run("knob history queue.messages_max -o wide", 0, "301 → 300 after the temporary 64")
	o.run(undoLine.FindStringSubmatch(out)[1], 0, "300 → 301")
	o.run("apply "+o.file("bad.toml", "[fleet]\nzzz = 1\ndrain.window = 10\n[tokens.x]\nrol = 'read'"), 1, "3 mistakes", `bad.toml:3: drain.window: 10 has no unit: write "10s"`)
}
