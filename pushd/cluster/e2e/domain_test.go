//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/testsupport/testacme"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

// endSuccessors kills the processes that have taken over on the test's hosts, whose IDs the test does not learn.
func (j *joined) endSuccessors(hosts ...string) {
	for _, host := range hosts {
		testlan.Eventually(j.t, "the processes of "+host+" end", func() bool {
			out, _ := exec.Command("ip", "netns", "pids", host).Output()
			for text := range strings.FieldsSeq(string(out)) {
				if pid, err := strconv.Atoi(text); err == nil {
					_ = syscall.Kill(pid, syscall.SIGKILL)
				}
			}
			return len(out) == 0
		})
	}
}

// https waits until a request to the domain, sent to one host, gets a response with a text in its headers or body.
func (j *joined) https(pebble *testacme.Server, host, path, want string, flags ...string) {
	j.t.Helper()
	var out []byte
	testwait.For(testlan.Patience).Every(100*time.Millisecond).Until(j.t, host+path+" responds with "+want, func() bool {
		out, _ = exec.Command("curl", append([]string{"-isS", "--noproxy", "*", "--cacert", pebble.RootFile,
			"--resolve", testacme.Domain + ":443:" + j.lan.Addr(host), "https://" + testacme.Domain + path}, flags...)...).CombinedOutput()
		return strings.Contains(string(out), want)
	}, func() string { return string(out) })
}

func (j *joined) file(path, text string) string {
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		j.t.Fatal(err)
	}
	return path
}

// TestDomainCanBeGivenUp founds a fleet with a mistyped name, returns to plain HTTP, and starts again.
func TestDomainCanBeGivenUp(t *testing.T) {
	j := newJoined(t, nil)
	defer j.endSuccessors("n1")
	pebble := testacme.Start(t, "10.77.0.1", 443)
	pebble.Resolve(j.lan.Addr("n1"))
	issuer := []string{"--acme-directory", pebble.Directory, "--acme-ca", pebble.CAFile}
	taken, err := net.Listen("tcp", ":443") // in the test's own network namespace
	if err != nil {
		t.Fatal(err)
	}
	j.refused("another program uses port 443", "", append([]string{"init", "--root", j.home + "/taken", "--address", "10.77.0.1"}, pebble.Flags()...)...)
	taken.Close()

	host := j.setUp("n1", append([]string{"init", "--domain", testacme.Mistyped}, issuer...)...)
	plain := func() {
		t.Helper()
		var s *pushdapi.Stats
		testwait.For(testlan.Patience).Every(100*time.Millisecond).Until(t, "n1 serves only plain HTTP", func() bool {
			s = host.stats()
			return s != nil && s.Ready() && s.Settings[pushdapi.SettingTLS] == "" && !health.Has(s, pushdapi.ProblemConfigMissing) &&
				exec.Command("curl", "-s", "--noproxy", "*", "http://"+host.addr+"/connect").Run() == nil
		}, func() string { return fmt.Sprintf("%+v", s) })
	}
	j.says("pushctl domain remove", "status")
	testlan.Eventually(t, "a load balancer would let the CA through", func() bool {
		s := host.stats()
		return s != nil && s.Ready() && health.Has(s, pushdapi.ProblemConfigMissing)
	})
	j.do("", "domain", "remove", testacme.Mistyped)
	plain()

	j.says("already removed", "domain", "remove", testacme.Mistyped)

	// The node's own version of the settings must follow the domains too.
	j.do("", "config", "set", "settings", j.file(j.home+"/own.toml", "presence.groups = ['a']"), "--merge", "--on", "node=n1")
	j.says("refuses new plain HTTP clients", append([]string{"domain", "add", testacme.Domain, "--dry-run", "-o", "json"}, issuer...)...)
	j.refused("the change was undone", "", append([]string{"domain", "add", testacme.Mistyped}, issuer...)...)
	plain()
	j.do("", append([]string{"domain", "add", testacme.Domain}, issuer...)...)
	j.https(pebble, "n1", "/ready", "HTTP/1.1 200")

	j.says("its connections close", "domain", "remove", testacme.Domain, "--force", "--dry-run")
	j.refused("--force", "", "domain", "remove", testacme.Domain)
	_, undo, _ := strings.Cut(j.do("", "domain", "remove", testacme.Domain, "--force"), "Undo: ")
	plain()
	for command := range strings.SplitSeq(undo, " && ") {
		j.do("", strings.Fields(command)[1:]...)
	}
	j.https(pebble, "n1", "/ready", "HTTP/1.1 200")
	if pebble.Issued.Load() != 1 {
		t.Errorf("%d certificates were ordered", pebble.Issued.Load())
	}
}

// TestJoinInheritsEditedFile turns TLS on by hand, with certificate files that a new host does not have.
func TestJoinInheritsEditedFile(t *testing.T) {
	j := newJoined(t, nil)
	root, files := j.home+"/n1", tlstest.New(t).Issue(j.home, j.lan.Addr("n2"))
	j.do("n1", "init", "--name", "n1", "--root", root)
	text, _ := os.ReadFile(root + "/etc/pushd/pushd.toml")
	edit := fmt.Sprintf("listen = []\nlisten_tls = [':7400']\ntls.cert = %q\ntls.key = %q\npresence.groups = ['a', 'b:*']", files.Cert, files.Key)
	j.file(root+"/etc/pushd/pushd.toml", strings.NewReplacer(`listen = [":7400"]`, edit, "[api]", "[api]\non_client_port = true").Replace(string(text)))
	first := j.bootRoot("n1", root)
	testlan.Eventually(t, "the keepers list n1", func() bool { return exists(root + "/var/lib/pushd/fleet.json") })

	second := j.setUp("n2", "join", j.invite())
	testlan.Eventually(t, "n2 has the settings of n1, and waits for a certificate", func() bool {
		a, b := first.stats(), second.stats()
		return a != nil && b != nil && b.State == "serving" && !b.Ready() && b.Settings[pushdapi.SettingTLS] != "" && maps.Equal(a.Settings, b.Settings)
	})
	j.do("", "config", "set", "certificates", files.Cert, files.Key, "--no-wait")
	testlan.Eventually(t, "n2 serves TLS", func() bool {
		return exec.Command("curl", "-sf", "--noproxy", "*", "--cacert", files.CA, "https://"+second.addr+"/ready").Run() == nil
	})
}
