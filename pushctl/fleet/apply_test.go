//go:build integration

package fleet

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/text/encoding/unicode"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testmachine"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

const hookSecret = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="

// operator runs pushctl against a new fleet of one node, which has the label zone=a.
type operator struct {
	*testing.T
	node   *testnode.Node
	dir    string
	keeper string // the socket, on which the test is an admin
	api    string
	env    map[string]string
}

func newOperator(t *testing.T) *operator {
	api := testmachine.Address(t)
	n := testnode.Start(t, func(c *testnode.Config) {
		testnode.Embedded(c)
		c.Keeper.API = api
		c.Keeper.Labels = []string{"zone=a"}
	})
	n.Eventually("the node follows its keeper", func(s *pushdapi.Stats) bool { return s.Follow.Connected })
	dir := t.TempDir()
	return &operator{t, n, dir, n.KeeperSocket(), api, map[string]string{"HOME": dir, "XDG_CONFIG_HOME": dir, "LANG": "C.UTF-8"}}
}

func (o *operator) file(name, content string) string {
	path := filepath.Join(o.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		o.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		o.Fatal(err)
	}
	return path
}

// run returns the standard output of a command, which must have an exit status and print all of want.
func (o *operator) run(command string, exit int, want ...string) string {
	o.Helper()
	var out, errs strings.Builder
	e := app.Host()
	e.Out, e.Err, e.Terminal, e.Getenv = &out, &errs, false, func(name string) string { return o.env[name] }
	got := app.Run(append([]string{"--keeper", o.keeper, "--timeout", "1m"}, strings.Fields(command)...), e, Apply, Config, Knob, Keeper)
	all := errs.String() + out.String()
	o.Logf("%s\n%s", command, all)
	if got != exit || strings.Contains(all, hookSecret[6:20]) || strings.Contains(all, "s3cret") || strings.Contains(all, "-----BEGIN") {
		o.Fatalf("%s: exit status %d, want %d and no secret", command, got, exit)
	}
	for _, part := range want {
		if !strings.Contains(all, part) {
			o.Fatalf("%s: the output lacks %q", command, part)
		}
	}
	return out.String()
}

func (o *operator) export() string { return o.run("config export", 0) }

func (o *operator) exports(want string) {
	o.Helper()
	if d := cmp.Diff(want, o.export()); d != "" {
		o.Fatalf("the export differs:\n%s", d)
	}
}

func (o *operator) holds(knob, want string) {
	o.Helper()
	testwait.For(30*time.Second).Until(o.T, knob+" is "+want, func() bool {
		k, err := o.node.API.Knob(o.Context(), knob)
		return err == nil && k.Value == want
	})
}

func (o *operator) revision() uint64 {
	s, err := o.node.Keeper().Status(o.Context())
	if err != nil {
		o.Fatal(err)
	}
	return s.ValuesRevision
}

var undoLine = regexp.MustCompile(`Undo: pushctl (.*)`)

func read(t *testing.T, path string) string {
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

func TestExportWithAnOverlayMakesAnotherFleet(t *testing.T) {
	t.Parallel()
	backEnd := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(backEnd.Close)
	issuer := httptest.NewTLSServer(http.NotFoundHandler())
	t.Cleanup(issuer.Close)
	pair, production, staging := tlstest.New(t).Issue(t.TempDir(), "own.example"), newOperator(t), newOperator(t)
	secrets := map[string]string{
		"certificates": read(t, pair.Cert) + read(t, pair.Key), "client_ca": read(t, pair.CA), "token_secret": "s3cret of at least thirty-two bytes\n",
		"token_keys":  `{"keys":[{"kty":"oct","kid":"a","k":"czNjcmV0IG9mIGF0IGxlYXN0IHRoaXJ0eS10d28gYnl0ZXM"}]}`,
		"webhook.url": backEnd.URL, "webhook.secrets": hookSecret, "webhook.headers.Authorization": "Bearer s3cret",
		"apps.shop.secrets": hookSecret + "\n", "apps.shop.url": backEnd.URL + "/?key=s3cret", "pusher.legacy.secrets": "s3cret-s3cret-s3cret",
		"domains.push.example.com.eab_key": "czNjcmV0LXMzY3JldC1zM2NyZXQ",
	}

	// Production is set up with the single commands.
	for item, content := range map[string]string{
		"certificates": secrets["certificates"], "client_ca": secrets["client_ca"], "token_keys": secrets["token_keys"], "token_secret": secrets["token_secret"],
		"webhook": "# a comment\nurl = '" + backEnd.URL + "'\nsecrets = ['" + hookSecret + "']\nheaders = { Authorization = 'Bearer s3cret' }",
		"apps":    "[chat]\n[shop]\nurl = '" + secrets["apps.shop.url"] + "'\nsecrets = ['" + hookSecret + "']",
		"pusher":  "[legacy]\nid = '1'\nkey = 'public'\nsecrets = ['s3cret-s3cret-s3cret']\nclient_events = true",
		"groups":  "['*:chat:*']\nhistory = true\nmessages_max = 100000\nage_max = '90d'\n['a.b:*']\npublic = false\nretain = 'stored'",
		"allow":   "127.0.0.0/8", "deny": "192.0.2.0/24, 198.51.100.7 # scanners",
		"settings": "listen_tls = [':443']\npresence.groups = ['room:*']\nauth.jwt.leeway = '20s'",
		"acme":     "domains = ['push.example.com']\ndirectory = '" + issuer.URL + "'\neab_key_id = 'id'\neab_key = '" + secrets["domains.push.example.com.eab_key"] + "'",
	} {
		production.run("config set "+item+" "+production.file(item, content)+" --wait 1m", 0)
	}
	production.run("config set settings --force --on region=eu "+production.file("scoped", "listen_tls = [':443']\nauth.jwt.leeway = '30s'"), 0)
	production.run("config set deny --on region=eu "+production.file("scoped", "203.0.113.0/24"), 0)
	production.holds("app.shop.conns_max", "0")
	testwait.For(30*time.Second).Until(t, "the keepers know the application", func() bool {
		_, err := production.node.Keeper().Knob(t.Context(), "app.shop.conns_max", keeperapi.Read{})
		return err == nil
	})
	production.run("knob set queue.messages_max 256 queue.bytes_max 65536 groups.public news,sport:* app.shop.conns_max 500 websocket.deflate on", 0)
	production.run("knob set queue.messages_max 512 --on zone=a", 0)
	production.run("knob import "+production.file("node", "['node=gw-9']\ngc.percent = 50"), 0, "no node has node=gw-9 yet")
	production.run("knob set user.sessions_max 9 --for 1h", 0)
	production.run("keeper tokens add ci --role admin --for 90d", 0)
	production.run("keeper tokens add shop --role publish --app shop --only send,kick", 0)

	exported := production.export()
	production.exports(exported)
	for _, part := range []string{"\n[\"region=eu\"]\nauth.jwt.leeway = \"30s\"\n", "presence.groups = { omit = true }", "[domains.\"push.example.com\"]", "[tokens.shop]", "[fleet.config.apps.chat]",
		"[fleet.config.groups.\"*:chat:*\"]\nage_max = \"90d\"\nhistory = true\nmessages_max = 100000\n"} {
		if !strings.Contains(exported, part) || strings.Contains(exported, "user.sessions_max") {
			t.Errorf("the export lacks %q, or has a temporary value", part)
		}
	}
	production.run("apply --check --prune "+production.file("fleet.toml", exported), 0, "nothing to change", "secrets/token_secret is missing, so the fleet keeps")

	files := staging.file("fleet.toml", exported) + " " + staging.file("overlay/staging.toml", `
[fleet]
queue.messages_max = 64
auth.jwt.leeway = "25s"
config.apps.chat = { omit = true }
config.webhook.secrets = [{ env = "HOOK" }]
[tokens.ci]
role = "read"
`)
	empty := staging.export()
	staging.run("apply "+files, 1, "fleet.toml:", "is missing, and the fleet has no value to keep")
	for name, content := range secrets {
		production.file("secrets/"+name, content)
		staging.file("secrets/"+name, content)
	}
	staging.run("apply "+files, 1, "staging.toml:6: the variable HOOK is empty or not set")
	staging.env["HOOK"] = hookSecret
	production.run("apply --check --prune "+filepath.Join(production.dir, "fleet.toml"), 0, "nothing to change")
	staging.run("apply --check "+files, 1, "+ token shop: publish", "+ deny: 192.0.2.0/24", "the fleet differs")
	staging.exports(empty)

	out := staging.run("apply --wait 1m --why first "+files, 0, "no node has region=eu yet", "secret of the token ci, shown only once")
	staging.exports(strings.NewReplacer("queue.messages_max = 256", "queue.messages_max = 64", `leeway = "20s"`, `leeway = "25s"`,
		"\n[fleet.config.apps.chat]\n", "", `role = "admin"`, `role = "read"`).Replace(exported))
	staging.holds("queue.messages_max", "512")
	staging.holds("app.shop.conns_max", "500")
	if p, err := staging.node.API.GroupPolicy(t.Context(), "acme:chat:7"); err != nil || !p.History || p.MessagesMax != 100000 {
		t.Errorf("the policy is %+v, %v", p, err)
	}

	applied := staging.revision()
	if again := staging.run("apply --prune "+files, 0, "nothing to change"); strings.Contains(again, "secret of") || staging.revision() != applied {
		t.Error("the same file has changed something again")
	}
	staging.run(undoLine.FindStringSubmatch(out)[1]+" --wait 1m", 0, "- token ci")
	staging.exports(empty)
	staging.holds("queue.messages_max", "1024")
}

func TestApplyIsAllOrNothing(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	o.run("apply "+o.file("first", "[fleet]\nqueue.messages_max = 100\ngc.percent = 70\nconfig.deny = ['192.0.2.1']\n[fleet.config.apps.chat]\n[tokens.old]\nrole = 'read'"), 0)
	before := o.export()
	const change = "[tokens.new]\nrole = 'read'\n[fleet]\nqueue.messages_max = 200\nconfig.apps.shop = {}\n"
	refused := func(line string, want ...string) {
		t.Helper()
		o.run("apply --prune "+o.file("bad.toml", change+line), 1, want...)
		o.exports(before)
	}
	refused("queue.byte_max = '1MiB'", `bad.toml:6: there is no key "queue.byte_max"; did you mean queue.bytes_max?`)
	refused("cors.allow_origin = []", "bad.toml:6:", "did you mean cors.allow_origins?")
	refused("queue.bytes_max = 1", "bad.toml:6:", "out of range")
	refused("config.webhook.url = 'ftp://example.com'", "would reject the change", "with a narrower table in the file")
	o.run("knob freeze queue.messages_max --why measuring", 0)
	refused("", "is frozen by", "measuring")
	o.run("apply "+o.file("other", "[fleet]\nqueue.messages_max = 100\ngc.percent = 80"), 0, "1 change")
	o.run("knob thaw queue.messages_max", 0)

	// What the file omits stays without --prune.
	next := o.file("next", change)
	o.run("apply "+next, 0, "without --prune: gc.percent", "without --prune: config.deny", "without --prune: config.apps.chat", "without --prune: token old")
	o.run("apply --check "+next, 0, "nothing to change")
	before = o.export()
	out := o.run("apply --prune --plan 1,all --soak 0s "+next, 0, "- token old", "- apps: [chat]", "- deny: 192.0.2.1/32", "done in")
	if text := o.export(); regexp.MustCompile(`old|chat|deny|gc\.`).MatchString(text) {
		t.Errorf("after --prune:\n%s", text)
	}
	o.run(undoLine.FindStringSubmatch(out)[1], 0, "+ token old")
	o.exports(before)
	o.run(undoLine.FindStringSubmatch(out)[1], 1, "changed")

	// The same command aborts a rollout that still runs.
	out = o.run("apply --prune --plan all --soak 1h --no-wait "+next, 0)
	o.holds("gc.percent", "200%")
	o.run(undoLine.FindStringSubmatch(out)[1], 0, "+ apps: [chat]", "200% → 80%")
	o.holds("gc.percent", "80%")
	o.exports(before)
	o.run("apply --plan 1,all "+o.file("token", "[tokens.only]\nrole = 'read'"), 0, "needs no steps", "secret of the token only")
}

func TestApplyRespectsATemporaryValue(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	o.run("knob set queue.messages_max 77 --for 1h", 0)
	file := o.file("fleet.toml", "[fleet]\nqueue.messages_max = 200\ngc.percent = 70")
	o.run("apply --plan all --soak 0s "+file, 0, "keeps its temporary value 77")
	o.holds("gc.percent", "70%")
	o.holds("queue.messages_max", "77")
	o.run("apply --check "+file, 0)
	o.run("apply --prune "+o.file("none", "[fleet]"), 0)
	o.holds("queue.messages_max", "77")
	o.run("knob unset queue.messages_max", 0)

	o.run("apply "+o.file("fleet.toml", "[fleet]\nqueue.messages_max = 100"), 0)
	o.run("knob set queue.messages_max 77 --for 3s", 0)
	o.run("apply "+o.file("fleet.toml", "[fleet]\nqueue.messages_max = 200"), 0)
	o.holds("queue.messages_max", "200")
}

func TestApplyStaysWithinATokensRights(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	const tokens = "[tokens.ci]\nrole = 'admin'\n[tokens.ops]\nrole = 'operate'\n"
	var result applied
	out := o.run("apply -o json "+o.file("tokens", tokens+"[fleet]\nconfig.deny = ['192.0.2.1/32']"), 0)
	if err := json.Unmarshal([]byte(out), &result); err != nil || len(result.NewTokens) != 2 {
		t.Fatal(result, err)
	}
	o.keeper, o.env["PUSHCTL_TOKEN"] = o.api, result.NewTokens["ops"]
	o.run("apply "+o.file("knobs", "[fleet]\ngc.percent = 70\nconfig.deny = ['192.0.2.1/32']"), 0, "1 change")
	for _, command := range []string{"config export", "apply --undo " + regexp.MustCompile(`"revision": (\d+)`).FindStringSubmatch(out)[1],
		"apply --prune " + o.file("a", "[fleet]"), "apply " + o.file("b", "[tokens.ops]\nrole = 'admin'"), "apply " + o.file("c", "[fleet]\nlisten = ['127.0.0.1:0']")} {
		o.run(command, 1, "admin")
	}
	o.run("knob import --prune "+o.file("a", "[fleet]"), 0, "1 change")

	o.env["PUSHCTL_TOKEN"] = result.NewTokens["ci"]
	o.run("apply "+o.file("down", "[tokens.ci]\nrole = 'read'"), 1, "you are using this token")
	o.run("apply --prune "+o.file("less", "[tokens.ops]\nrole = 'read'"), 0, "~ token ops: now read", "the token ci stays")
	o.env["PUSHCTL_TOKEN"] = result.NewTokens["ops"]
	o.run("knob list", 0)
	o.run("knob set gc.percent 50", 1, "has role read")
}

func TestFileAsWindowsAndEditorsSaveIt(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	pair := tlstest.New(t).Issue(t.TempDir(), "own.example")
	sink := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(sink.Close)
	files := map[string]string{"keys/cert.pem": read(t, pair.Cert), "keys/key.pem": read(t, pair.Key), "keys/hook": hookSecret + "\n", "keys/hs256": "s3cret of at least thirty-two bytes\n",
		"fleet.toml": `# für alle
[fleet]
queue.bytes_max = "64 KiB"
config.certificates = [{ file = 'keys\cert.pem' }, { file = "keys/key.pem" }]
config.token_secret = { file = "keys/hs256" }
config.apps.shop = { url = "` + sink.URL + `", secrets = [{ file = "keys/hook" }] }
presence.groups = [
	"room:*",  
]
`}
	crlf := strings.NewReplacer("\n", "\r\n").Replace
	utf16 := func(order unicode.Endianness) func(string) string {
		return func(text string) string {
			encoded, _ := unicode.UTF16(order, unicode.UseBOM).NewEncoder().String(crlf(text))
			return encoded
		}
	}
	for i, save := range []func(string) string{
		strings.Clone, crlf, strings.TrimSpace, utf16(unicode.LittleEndian), utf16(unicode.BigEndian),
		func(text string) string { return "\ufeff" + crlf(text) + "\r\n" },
	} {
		for name, text := range files {
			o.file(name, save(text))
		}
		if path := filepath.Join(o.dir, "fleet.toml"); i == 0 {
			o.run("apply --wait 1m "+path, 0, "5 changes")
		} else {
			o.run("apply --check --prune "+path, 0, "nothing to change")
		}
		o.run("apply "+o.file("bad.toml", save("[fleet]\n\ngc.procent = 1\n")), 1, "bad.toml:3: ")
	}
	o.file("keys/hook", strings.Replace(hookSecret, "ZWY=", "ZWU=", 1))
	o.run("apply --check "+filepath.Join(o.dir, "fleet.toml"), 1, "+ apps: shop.secrets = [xxxxx]", "1 change")
}
