//go:build e2e && long

package e2e

import (
	"bufio"
	"net/http"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/health"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testacme"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

// TestDomainOfAnUpgradedFleet gives a host from release 0.3.0 a store, a domain and a second host.
func TestDomainOfAnUpgradedFleet(t *testing.T) {
	j := newJoined(t, nil)
	defer j.endSuccessors("n1", "n2")
	j.release = testrelease.Programs(t, testrelease.V030)
	first := j.setUp("n1", "init")
	j.says("n1", "nodes")
	bearer := "Authorization: Bearer " + j.do("", "keeper", "tokens", "add", "backend", "--role", "admin")
	client := j.do("", "token", "--sub", "erin", "--key", j.home+"/pushctl/fleet/client-tokens.key")
	first.proc.Term(t)
	j.powerOff(first)
	config := first.state + "/etc/pushd/pushd.toml"
	j.file(config, first.read(config)+"[cors]\nallow_origins = ['https://old.test']\n")

	j.release = ""
	first = j.bootRoot("n1", first.state)
	j.nodes = []*node{first}
	j.healthy()
	testlan.Eventually(t, "the upgraded host stores messages", func() bool { return stores(t, first, "kept") })
	stream, err := (&http.Client{Transport: &http.Transport{}, Timeout: 5 * testlan.Patience}).Get("http://" + first.addr + "/connect?token=" + client)
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Body.Close()

	pebble := testacme.Start(t, "10.77.0.1", 443)
	pebble.Resolve(j.lan.Addr("n2"))
	j.refused("port 443", "n1", append([]string{"init", "--root", first.state}, pebble.Flags()...)...)
	j.says("cannot obtain a certificate", "status")
	testlan.Eventually(t, "n1 stays ready for plain HTTP", func() bool {
		s := first.stats()
		return s != nil && s.Ready()
	})

	second := j.setUp("n2", "join", j.invite())
	j.nodes = []*node{second}
	j.healthy()
	j.do("", "rotate", "certificate") // n1 orders it, and n2 answers the challenge
	poll := "/connect?poll=5&token=" + client
	j.https(pebble, "n2", poll, "Allow-Origin: https://old.test", "-H", "Origin: https://old.test")
	j.https(pebble, "n1", "/v1/stats", "HTTP/1.1 404", "-H", bearer)
	if second.proc.Logged("handed over") {
		t.Error("n2 did not start with the fleet's settings")
	}

	j.do("n1", "init", "--adopt", "--root", first.state)
	j.says("old.test", "config", "get", "settings")
	origins := j.file(j.home+"/origins.toml", "cors.allow_origins = ['https://new.test']")
	j.refused("listen_tls", "", "config", "set", "settings", origins)
	j.refused("needs a TLS listener", "", "config", "set", "settings", origins, "--force")
	j.do("", "config", "set", "settings", origins, "--merge", "--wait", "1m")
	j.do("", "config", "set", "settings", origins, "--merge", "--wait", "1m", "--on", "node=n2") // n1 is not sent this revision
	for _, host := range []string{"n1", "n2"} {
		j.https(pebble, host, poll, "Allow-Origin: https://new.test", "-H", "Origin: https://new.test")
	}
	j.https(pebble, "n2", "/v1/send", "HTTP/1.1 200", "-H", bearer, "-d", `{"user":"erin","class":"stored","data":"the-end"}`)
	for lines := bufio.NewScanner(stream.Body); !strings.Contains(lines.Text(), "the-end"); {
		if !lines.Scan() {
			t.Fatalf("the client was dropped: %v", lines.Err())
		}
	}
}

// TestDomainFromRelease040 upgrades a fleet whose certificate has two names, and then rolls it back.
func TestDomainFromRelease040(t *testing.T) {
	j := newJoined(t, nil)
	defer j.endSuccessors("n1")
	pebble := testacme.Start(t, "10.77.0.1", 443)
	pebble.Resolve(j.lan.Addr("n1"))
	old := testrelease.Programs(t, testrelease.V040)
	j.release = old
	host := j.setUp("n1", "init", "--domain", testacme.Domain+",old.test", "--acme-directory", pebble.Directory, "--acme-ca", pebble.CAFile)
	j.https(pebble, "n1", "/ready", "HTTP/1.1 200")
	before, passphrase := j.home+"/before.age", host.state+"/etc/pushd/backup-passphrase"
	testlan.Eventually(t, "the earlier release stores a message", func() bool { return stores(t, host, "kept") })
	j.do("n1", "backup", before, "--root", host.state)
	oldPassphrase := j.home + "/old-passphrase"
	j.file(oldPassphrase, host.read(passphrase))
	restart := func(release string) {
		host.proc.Term(t)
		j.powerOff(host)
		j.release = release
		host = j.bootRoot("n1", host.state)
		j.nodes = []*node{host}
		j.healthy()
		j.https(pebble, "n1", "/ready", "HTTP/1.1 200")
	}
	orders := func(want int64) {
		t.Helper()
		testlan.Eventually(t, "no order is due", func() bool {
			all := j.domains()
			return len(all) > 0 && all[0].Expires != 0 && !all[0].Busy && all[0].Error == ""
		})
		if pebble.Issued.Load() != want || pebble.Accounts.Load() != 1 {
			t.Fatalf("%d orders from %d accounts, want %d from one", pebble.Issued.Load(), pebble.Accounts.Load(), want)
		}
	}

	restart("")
	orders(1)
	j.do("", "domain", "remove", "old.test")
	orders(2)
	if all := j.domains(); len(all) != 1 {
		t.Errorf("the removed name is still served: %+v", all)
	}

	restart(old)
	j.do("", "rotate", "certificate")
	restart("")
	orders(3)

	after := j.home + "/after.age"
	j.do("n1", "init", "--root", host.state)
	j.says(" written", "backup", after, "--root", host.state)
	j.says("; backup ", "status", "-o", "json")
	j.powerOff(host)
	// A restore verifies the whole file before it asks for the programs.
	j.config = "after"
	j.refused("start these programs", "n3", "init", "--root", j.home+"/second", "--restore", after, "--passphrase-file", oldPassphrase)
	j.config = "before"
	restore := []string{"init", "--name", "n1", "--root", j.home + "/first", "--restore", before, "--passphrase-file", passphrase}
	j.refused("start these programs", "n2", restore...)
	defer j.endSuccessors("n2")
	restored := j.bootRoot("n2", j.home+"/first")
	j.says("n1", "nodes")
	j.do("n2", restore...)
	if s := restored.stats(); s == nil || health.Has(s, pushdapi.ProblemStoreUnavailable) {
		t.Errorf("the restore has finished, but the store is unavailable: %+v", s)
	}
	j.says("kept", "--node", restored.socket, "inbox", "erin")
	j.https(pebble, "n2", "/ready", "HTTP/1.1 200")
}
