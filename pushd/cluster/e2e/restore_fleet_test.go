//go:build e2e

package e2e

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

func TestRestoreOnNewHost(t *testing.T) {
	j := newJoined(t, nil)
	write := func(file, text string) string {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	j.config = "old"
	old, saved := j.setUp("n1", "init"), j.home+"/old/pushctl/fleet/"
	testlan.Eventually(t, "n1 stores messages", func() bool { return stores(t, old, "kept") })
	j.says("n1", "nodes")
	client := j.do("", "token", "--sub", "erin", "--key", saved+"client-tokens.key")
	backEnd := j.do("", "keeper", "tokens", "add", "shop", "--role", "publish")
	operator := *j
	operator.config = "operator"
	operator.do("", "join", j.do("", "invite", "--operator", "admin"))
	if out := operator.do("", "join", j.do("", "invite", "--operator", "read"), "-o", "json"); !strings.Contains(out, `"current": false`) {
		t.Errorf("a working context was superseded: %s", out)
	}
	j.do("", "config", "set", "groups", write(j.home+"/groups.toml", "[board]\nretain = 'stored'"))
	j.do("", "send", "--group", "board", "--retain", `"last value"`)
	j.do("n1", "backup", "--root", old.state)
	write(old.state+"/var/backups/pushfleet/fleet-20200101T000000Z.age", "")
	j.do("n1", "backup", "--root", old.state, "--keep", "1")
	files, _ := filepath.Glob(old.state + "/var/backups/pushfleet/*")
	if len(files) != 1 {
		t.Fatalf("kept %v", files)
	}
	testlan.Eventually(t, "status shows the backup", func() bool {
		out, _ := j.try("", "status", "-o", "json")
		return strings.Contains(out, "; backup ")
	})
	backupCA := j.do("", "trust", "ca")
	j.do("", "rotate", "ca") // so the CA file, the operator's context and the old host are newer than the backup
	operator.do("", "trust", "update")
	if strings.Contains(j.do("", "trust", "ca")+old.read(saved+"ca.pem"), backupCA) {
		t.Error("a CA file trusts the retired CA without --retired")
	}
	caFiles := []string{write(j.home+"/before.pem", backupCA), write(j.home+"/after.pem", j.do("", "trust", "ca", "--retired"))}
	oldFleet := *j

	j.config = "new"
	root, passphrase, whole := j.home+"/second", old.state+"/etc/pushd/backup-passphrase", old.read(files[0])
	restore := func(file, passphrase string) []string {
		return []string{"init", "--name", "n1", "--root", root, "--restore", file, "--passphrase-file", passphrase}
	}
	j.refused("passphrase is wrong", "n2", restore(files[0], write(j.home+"/wrong", "another long passphrase"))...)
	j.refused("truncated", "n2", restore(write(j.home+"/cut", whole[:len(whole)-1]), passphrase)...)
	j.refused("old fleet still runs on n1", "n2", restore(files[0], passphrase)...)
	j.powerOff(old)
	if exists(root) {
		t.Fatal("a refused restore wrote files")
	}
	args := restore(files[0], passphrase)
	for _, file := range []string{journal + ".new", "/var/lib/keeper/identity/seed.json.new", "/etc/pushd/pushd.toml.staged"} {
		j.killAt(root+file, "n2", args...)
	}
	j.refused("start these programs", "n2", args...)
	n := j.bootRoot("n2", root)
	j.says("n1", "nodes")
	j.says("restore has not finished", "status", "-o", "json")
	ready := func() bool {
		return exec.Command("curl", "-fs", "--noproxy", "*", j.lan.Addr("n2")+":7404/readyz").Run() == nil
	}
	if ready() {
		t.Error("a half-restored host is ready")
	}
	j.killAtSteps(4, root, "n2", args...)
	j.killAt(root+journal+".new", "n2", args...) // after the result was printed
	j.do("n2", args...)
	testlan.Eventually(t, "the restored host is ready", ready)
	if strings.Contains(n.read(root+"/var/lib/keeper/identity/ca.pem"), backupCA) {
		t.Error("the restored fleet trusts the retired CA")
	}

	curl := func(want string, args ...string) {
		t.Helper()
		for _, caFile := range caFiles {
			testlan.Eventually(t, "the response has "+want, func() bool {
				body, _ := exec.Command("curl", append([]string{"-fs", "--noproxy", "*", "--cacert", caFile}, args...)...).Output()
				return strings.Contains(string(body), want)
			})
		}
	}
	curl("kept", n.addr+"/connect?poll=5&token="+client)
	for _, token := range []string{backEnd, strings.TrimSpace(old.read(saved + "token"))} {
		curl("delivered", "-H", "Authorization: Bearer "+token, "https://"+j.lan.Addr("n2")+":7403/v1/send", "-d", `{"user":"bob","data":1}`)
	}
	j.says("last value", "group", "--last", "board")
	again := j.do("", "invite", "--operator", "admin")
	operator.do("", "join", again)
	operator.do("", "join", again) // as after an interruption
	operator.says("n1", "nodes")

	rejoin := []string{"join", j.invite(), "--name", "n3", "--root", old.state}
	j.boot(old, "n1")
	testlan.Eventually(t, "the old host runs", func() bool { return old.stats() != nil })
	j.says("hosts from before the restore or recovery are running: n1", "status", "-o", "json")
	oldFleet.says("restored copy of this fleet is running at "+j.lan.Addr("n2"), "status", "-o", "json")
	j.refused("token is from the older fleet", "n2", "join", oldFleet.invite(), "--root", root)
	j.refused("restored without this host", "n1", rejoin...)
	j.powerOff(old)
	if out := j.do("n1", rejoin...); strings.Contains(out, "store replica") {
		t.Errorf("the second host claims a replica: %s", out)
	}
	j.do("n1", rejoin...)
	if kept, _ := filepath.Glob(old.state + "/var/lib/pushd/aside/replaced-*/inbox"); len(kept) != 1 {
		t.Errorf("the old store was not kept once: %v", kept)
	}
	j.says("node_missing", "status", "-o", "json")
	j.boot(old, "n1")
	last := j.setUp("n4", "join", j.invite())
	j.voters()
	testlan.Eventually(t, "the rejoined host is no problem", func() bool {
		out, _ := j.try("", "status", "-o", "json")
		return strings.Contains(out, `"problems"`) && !strings.Contains(out, "second_fleet") && !strings.Contains(out, "node_missing")
	})

	j.refused("fleet still lists", "n4", "join", j.invite(), "--root", last.state, "--replace")
	j.says("n3", "nodes", "--node", last.socket)
	root = j.home + "/third"
	j.refused("old fleet still runs on n1", "n3", restore(files[0], passphrase)...) // which has new keys

	root = last.state
	j.refused("add --replace", "n4", restore(files[0], passphrase)...)
	inPlace := append(restore(files[0], passphrase), "--replace")
	j.refused("programs are running", "n4", inPlace...)
	j.powerOff(last)
	j.refused("old fleet still runs", "n4", inPlace...) // on hosts that the backup does not have
	j.powerOff(old)
	j.powerOff(n)
	j.killAt(root+"/etc/keeper/keeper.toml", "n4", inPlace...) // after the data was set aside
	j.refused("start these programs", "n4", inPlace...)
	j.boot(last, "n4")
	j.says("leader_id", "--keeper", root+"/run/keeper/keeper.sock", "keeper", "status", "-o", "json")
	j.do("n4", inPlace...)
	j.do("n4", inPlace...)
	curl("kept", last.addr+"/connect?poll=5&token="+client)
	if kept, _ := filepath.Glob(root + "/var/lib/pushd/aside/replaced-*/inbox"); len(kept) != 1 {
		t.Errorf("the replaced store was not kept once: %v", kept)
	}
}

// TestOnlyARestoreStopsTheOldFleet restores a backup twice beside its fleet: as a drill, and while the fleet is off.
func TestOnlyARestoreStopsTheOldFleet(t *testing.T) {
	j := newJoined(t, nil)
	old := j.setUp("n1", "init")
	testlan.Eventually(t, "n1 stores messages", func() bool { return stores(t, old, "kept") })
	j.says("n1", "nodes")
	j.do("n1", "backup", "--root", old.state)
	files, _ := filepath.Glob(old.state + "/var/backups/pushfleet/*")
	restore := func(host string, flags ...string) *node {
		other, root := *j, j.home+"/"+host
		other.config = host + "-contexts"
		args := []string{"init", "--name", "n1", "--root", root, "--restore", files[0], "--passphrase-file", old.state + "/etc/pushd/backup-passphrase"}
		other.refused("start these programs", host, append(args, flags...)...)
		n := other.bootRoot(host, root)
		other.says("n1", "--keeper", root+"/run/keeper/keeper.sock", "nodes")
		other.do(host, args...) // a drill stays one without the flag
		return n
	}

	drill := restore("n2", "--drill")
	if config := drill.read(drill.state + "/etc/pushd/pushd.toml"); !strings.Contains(config, "drill = true") {
		t.Errorf("the node does not know of the drill:\n%s", config)
	}
	keeper := keeperapi.NewClient([]string{drill.state + "/run/keeper/keeper.sock"}, keeperapi.ClientOptions{})
	defer keeper.Close()
	hash := keeperapi.HashToken(strings.TrimSpace(old.read(old.identity("pushd").Path(identity.TokenFile))))
	if response, err := keeper.Replaced(t.Context(), hash); err != nil || response.Replaced || !stores(t, old, "during the drill") {
		t.Fatalf("the drill has replaced or stopped the old host: %+v, %v", response, err)
	}
	j.powerOff(drill)

	j.powerOff(old)
	if out := j.do("n1", "store", "backup", j.home+"/old.backup", "--from", old.state+"/var/lib/pushd/inbox"); !strings.Contains(out, " messages,") {
		t.Errorf("the export of the old store lacks a message: %s", out)
	}
	restored := restore("n3")
	j.boot(old, "n1")
	testlan.Eventually(t, "the old node stops", func() bool { return old.proc.Logged("was replaced", "pushctl join") && !old.proc.Running() })
	testlan.Eventually(t, "the restored fleet stores messages", func() bool { return stores(t, restored, "later") })
}

// TestDrillTouchesNothingOutsideItself restores a fleet with webhooks, a public URL and a domain, which all lead to one
// server.
func TestDrillTouchesNothingOutsideItself(t *testing.T) {
	j := newJoined(t, nil)
	defer j.endSuccessors("n1", "n2")
	outside, err := net.Listen("tcp", "10.77.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var fromOriginal, fromDrill atomic.Int64
	server := &http.Server{Handler: http.NotFoundHandler(), ConnState: func(c net.Conn, _ http.ConnState) {
		if strings.HasPrefix(c.RemoteAddr().String(), j.lan.Addr("n2")+":") {
			fromDrill.Add(1)
		} else {
			fromOriginal.Add(1)
		}
	}}
	go server.Serve(outside)
	defer server.Close()
	url := "http://" + outside.Addr().String()

	old := j.setUp("n1", "init")
	testlan.Eventually(t, "n1 stores messages", func() bool { return stores(t, old, "kept") })
	j.says("n1", "nodes")
	j.do("", "config", "set", "webhook", j.file(j.home+"/webhook", fmt.Sprintf("url = %q\nsecrets = ['whsec_%s']", url, strings.Repeat("abcd", 10))))
	j.do("", "config", "set", "pusher", j.file(j.home+"/pusher", fmt.Sprintf("[shop]\nid = '1'\nkey = 'k'\nsecrets = [%q]\nwebhook_url = %q", strings.Repeat("s", 40), url)))
	j.do("", "knob", "set", "check.urls", url)
	j.do("", "knob", "set", "check.interval", "1s")
	j.do("", "config", "set", "acme", j.file(j.home+"/acme", fmt.Sprintf("domains = ['push.test']\ndirectory = 'https://%s/dir'", outside.Addr())))
	j.do("", "config", "set", "settings", j.file(j.home+"/settings", "listen_tls = [':443']"))
	j.do("n1", "backup", "--root", old.state)
	files, _ := filepath.Glob(old.state + "/var/backups/pushfleet/*")

	other, root := *j, j.home+"/n2"
	other.config = "n2-contexts"
	args := []string{"init", "--name", "n1", "--root", root, "--restore", files[0], "--passphrase-file", old.state + "/etc/pushd/backup-passphrase"}
	other.refused("start these programs", "n2", append(args, "--drill")...)
	drill := other.bootRoot("n2", root)
	other.says("n1", "--keeper", root+"/run/keeper/keeper.sock", "nodes")
	other.do("n2", args...)
	other.refused("runs a drill", "n2", args...)

	token, _ := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"sub": "ann", "iat": time.Now().Unix(), "exp": time.Now().Add(24 * time.Hour).Unix()}).SignedString(j.key)
	if err := exec.Command("curl", "-sf", "--noproxy", "*", "http://"+drill.addr+"/connect?poll=1&token="+token).Run(); err != nil {
		t.Fatal("the drill serves no client: ", err)
	}
	// The original's checks are the clock: restored keepers would look for the old hosts every 3 s.
	before := fromOriginal.Load()
	testlan.Eventually(t, "the original makes five checks", func() bool { return fromOriginal.Load() >= before+5*3 })
	s := drill.stats()
	if s == nil || s.Events != nil || slices.ContainsFunc(s.Apps, func(a pushdapi.App) bool { return a.Events != nil }) || fromDrill.Load() > 0 {
		t.Errorf("the drill has a back end, or has connected to the outside %d times: %+v", fromDrill.Load(), s)
	}
	if out, _ := j.try("", "status", "-o", "json"); strings.Contains(out, "second_fleet") {
		t.Errorf("the original has noticed the drill: %s", out)
	}
}
