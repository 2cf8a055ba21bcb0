//go:build integration

package fleet

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// TestConfigCommands runs the commands against real nodes, and moves the items to another keeper in a backup.
func TestConfigCommands(t *testing.T) {
	const secret = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="
	dir := t.TempDir()
	file := func(name, content string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	backEnd := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})) // a failing one would stop a rollout
	t.Cleanup(backEnd.Close)
	var n *testnode.Node
	startNode := func() {
		n = testnode.Start(t, testnode.Embedded)
		n.Eventually("the node follows its keeper", func(s *pushdapi.Stats) bool { return s.Follow.Connected })
	}
	f := func(command string, exit int, want string) string {
		t.Helper()
		var out strings.Builder
		e := app.Host()
		e.Out, e.Err, e.Terminal = &out, &out, false
		e.Getenv = func(name string) string {
			return map[string]string{"HOME": dir, "XDG_CONFIG_HOME": dir, "LANG": "C.UTF-8"}[name]
		}
		args := append([]string{"--keeper", n.KeeperSocket(), "--timeout", "1m"}, strings.Fields(command)...)
		if got := app.Run(args, e, Config, Knob, Keeper); got != exit || !strings.Contains(out.String(), want) || strings.Contains(out.String(), secret[6:20]) {
			t.Errorf("%s: exit status %d, want %d, %q and no secret", command, got, exit, want)
		}
		t.Logf("%s\n%s", command, &out)
		return out.String()
	}
	startNode()
	webhook := "url = '" + backEnd.URL + "/hook'\nsecrets = ['" + secret + "']\n"
	first, second := file("first", "[shop]\n"+webhook), file("second", "[chat]\n[shop]\n"+strings.Replace(webhook, "ZWY=", "ZWU=", 1))
	f("config rollback apps", app.ExitFailed, "nothing to roll back")
	f("config set app "+first, app.ExitUsage, "use one of certificates")
	f("config set token_secret "+secret, app.ExitFailed, "no such file")
	f("config set deny "+first, app.ExitFailed, "line 1 is not an address")
	f("config set apps "+file("bad", "[Shop]"), app.ExitFailed, "not a valid application name")
	f("config diff apps "+first, 0, "+ [shop]")
	f("config set apps --dry-run "+first, 0, "shop.secrets = [xxxxx]")
	f("config get apps", 0, "not set")
	f("config set apps --wait 1m --why launch "+first, 0, "config.apps")
	f("config diff apps "+first, 0, "no difference")
	f("config diff apps "+second, 0, "- shop.secrets = [xxxxx]\n+ [chat]\n+ shop.secrets = [xxxxx]")
	f("config set apps --guard conns<9 --soak 0s "+second, 0, "done")
	f("config diff apps", 0, "+ [chat]")
	f("config history", 0, "launch")
	f("config history", 0, "pushctl config rollback ITEM")
	f("config get -o json", 0, `"[chat]"`)
	f("config rollback apps --wait 1m", 0, "config.apps")
	f("config diff apps "+first, 0, "no difference")
	f("keeper audit", 0, "config.apps=doc-")
	if out := f("knob export", 0, ""); strings.Contains(out, "config.") {
		t.Error("knob export has the items")
	}

	plain, sealed := filepath.Join(dir, "plain"), filepath.Join(dir, "sealed")
	passphrase := " --passphrase-file " + file("passphrase", "a passphrase for the test\n")
	f("keeper backup "+plain, 0, "omits the items")
	f("keeper backup "+sealed+passphrase, 0, "written")
	binary, binaryPassphrase := filepath.Join(dir, "binary"), " --passphrase-file "+file("random", "\xff\xfe\x81a binary\x00\x93\x94 passphrase\xc3")
	f("keeper backup "+binary+binaryPassphrase, 0, "written")
	f("--node "+n.PrivateAddr()+" config unset apps", 0, "config.apps is still set for fleet: unset it with --on fleet")
	f("knob unset conns.max", 0, "nothing changed: no value was set in this scope")
	f("config unset apps", 0, "config.apps")
	f("keeper restore "+binary+binaryPassphrase, 0, "config.apps")
	f("config unset apps", 0, "config.apps")
	f("config diff apps", 0, "- [shop]")
	startNode()
	f("keeper tokens add ci --role read", 0, "")
	withToken := filepath.Join(dir, "token")
	f("keeper backup "+withToken, 0, "written")
	f("keeper tokens remove ci", 0, "token ci removed")
	f("keeper restore --dry-run "+withToken, 0, "ci would be made valid again")
	f("keeper restore "+withToken, 0, "ci was made valid again")
	f("keeper restore --dry-run "+plain, 0, "ci would be deleted")
	f("keeper restore "+plain, 0, "set the missing items again")
	f("config get apps", 0, "not set")
	f("keeper restore "+sealed, app.ExitFailed, "add --passphrase-file")
	f("keeper restore "+sealed+" --passphrase-file "+first, app.ExitFailed, "passphrase is wrong")
	f("keeper restore --wait 1m "+sealed+passphrase, 0, "config.apps")
	n.Eventually("the new node has the application", func(s *pushdapi.Stats) bool { return len(s.Apps) == 1 && s.Apps[0].Events != nil })

	f("config set settings --no-wait "+file("presence", "presence.groups = ['room:*']"), 0, "config.settings")
	cors := file("cors", "cors.allow_origins = ['https://app.example.com']")
	for _, flags := range []string{"", "--dry-run ", "--plan all ", "--on app=shop ", "--now --all --why test "} {
		f("config set settings "+flags+cors, app.ExitFailed, ": presence.groups;")
	}
	f("config set settings --dry-run --force "+cors, 0, "- settings: presence.groups = [\"room:*\"]\n+ settings: cors.allow_origins = [\"https://app.example.com\"]")
	f("config set settings --merge "+file("mask", "proxy_trusted = ['10.0.0.0', '255.0.0.0']"), app.ExitFailed, "netmask")
	f("knob set conns.deny 10.0.0.0,255.0.0.0", app.ExitFailed, "netmask")
	if out := f("config set settings --dry-run --merge "+cors, 0, "+ settings: cors"); strings.Contains(out, "- settings") {
		t.Error("a merge removes a key")
	}

	setCertificate := func(name, want string) string {
		pair := tlstest.New(t).Issue(t.TempDir(), name)
		return f("config set certificates --wait 1m "+pair.Cert+" "+pair.Key, 0, want)
	}
	for _, name := range []string{"push.a.example", "*.a.example", "*.a.example"} {
		if strings.Contains(setCertificate(name, name), "warning") {
			t.Errorf("%s covers the earlier names, but got a warning", name)
		}
	}
	setCertificate("push.b.example", "no longer cover *.a.example;")

	// Every way of changing an item shows the same effect, before the change is recorded.
	const dropsB, dropsA = "no longer cover push.b.example;", "no longer cover *.a.example;"
	withB := filepath.Join(dir, "b")
	f("keeper backup "+withB+passphrase, 0, "written")
	out := f("config rollback certificates --wait 1m", 0, "- certificates: push.b.example")
	undo := regexp.MustCompile(`(?s)` + dropsB + `.*config.certificates.*Undo: pushctl (.*)`).FindStringSubmatch(out)
	if undo == nil {
		t.Fatal("no warning before the change, or no undo after it")
	}
	f(undo[1]+" --dry-run", 0, dropsA)
	f(undo[1]+" --dry-run --now --all --why test", 0, dropsA)
	f("knob unset config.certificates --dry-run -o json", 0, `"text": "the certificates no longer cover *.a.example`)
	f("config unset certificates --dry-run", 0, "no longer cover *.a.example, 127.0.0.1;")
	f("keeper restore --wait 1m "+withB+passphrase, 0, dropsA)
	other := tlstest.New(t).Issue(t.TempDir(), "other.example")
	scoped := " --on node=" + n.Stats().Node + " " + other.Cert + " " + other.Key
	f("config set certificates --dry-run"+scoped, 0, "- certificates on node="+n.Stats().Node+": push.b.example")
	f("config set certificates --plan all --soak 0s"+scoped, 0, dropsB)
	hidden := "has no effect, because the version for node=" + n.Stats().Node + " applies"
	f("config unset certificates --dry-run", 0, hidden)
	f("config unset certificates -o json", 0, `"text": "the change of certificates `+hidden)
}
