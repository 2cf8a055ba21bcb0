//go:build e2e

package e2e

import (
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/security/pki"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// joined is a fleet that was made with pushctl init and pushctl join.
type joined struct {
	*fleet
	home    string
	config  string   // the directory in home that has the context
	flags   []string // of all nodes
	wrapper []string // the command that runs pushctl, if any
	release string   // the directory of the programs; "" for this build
	keepers map[*node]*testlan.Process
}

func (j *joined) program(name string) string {
	if j.release == "" {
		return testlan.Program(name)
	}
	return filepath.Join(j.release, name)
}

// try runs pushctl on a host, or with "" on the test's own, and returns its output.
func (j *joined) try(host string, args ...string) (string, error) {
	args = slices.Concat(j.wrapper, []string{j.program("pushctl"), "--timeout", "30s"}, args)
	if host != "" {
		args = append([]string{"ip", "netns", "exec", host}, args...)
	}
	cmd := exec.CommandContext(j.t.Context(), args[0], args[1:]...)
	cmd.Env = append(os.Environ(), "HOME="+j.home, "XDG_CONFIG_HOME="+filepath.Join(j.home, j.config))
	var log strings.Builder
	cmd.Stderr = &log
	out, err := cmd.Output()
	if err != nil {
		return string(out) + log.String(), err
	}
	if log.Len() > 0 {
		j.t.Log(log.String())
	}
	return string(out), nil
}

func (j *joined) do(host string, args ...string) string {
	j.t.Helper()
	out, err := j.try(host, args...)
	if err != nil {
		j.t.Fatalf("pushctl %v: %v\n%s", args, err, out)
	}
	return strings.TrimSpace(out)
}

// refused runs pushctl, which must fail with a message.
func (j *joined) refused(says, host string, args ...string) {
	j.t.Helper()
	if out, err := j.try(host, args...); err == nil || !strings.Contains(out, says) {
		j.t.Errorf("pushctl %v: %v, %s\nwant %q", args, err, out, says)
	}
}

// setUp runs init or join on a host with an empty disk, and starts its programs.
func (j *joined) setUp(host string, args ...string) *node {
	j.t.Helper()
	root, err := os.MkdirTemp(j.home, host)
	if err != nil {
		j.t.Fatal(err)
	}
	if !slices.Contains(args, "--name") {
		args = append(args, "--name", host)
	}
	j.do(host, append(args, "--root", root)...)
	return j.bootRoot(host, root)
}

// bootRoot starts the programs that init or join has set up below root.
func (j *joined) bootRoot(host, root string) *node {
	n := &node{t: j.t, lan: j.lan, id: host, addr: net.JoinHostPort(j.lan.Addr(host), "7400"), state: root, program: j.program("pushd"),
		socket: root + "/run/pushd/admin.sock", args: append([]string{"--config", root + "/etc/pushd/pushd.toml"}, j.flags...)}
	n.api = pushdapi.New(n.socket, pushdapi.Options{Timeout: askMax})
	j.t.Cleanup(n.end)
	j.boot(n, host)
	return n
}

// boot starts the programs of a node's disk on a host.
func (j *joined) boot(n *node, host string) {
	if config := n.state + "/etc/keeper/keeper.toml"; exists(config) {
		k := testlan.Launch(j.t, host, j.program("keeper"), "--config", config)
		j.keepers[n] = k
		j.t.Cleanup(func() {
			if k.Kill(); j.t.Failed() {
				j.t.Log(k.Tail(30))
			}
		})
	}
	n.proc = testlan.Launch(j.t, host, append([]string{n.program}, n.args...)...)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func (j *joined) powerOff(n *node) {
	if n.proc.Kill(); j.keepers[n] != nil {
		j.keepers[n].Kill()
	}
}

// invite waits for the keepers, and returns a join token.
func (j *joined) invite() (token string) {
	testlan.Eventually(j.t, "the keepers issue a join token", func() bool {
		out, err := j.try("", "invite")
		token = strings.TrimSpace(out)
		return err == nil
	})
	return token
}

// voters waits until three keepers vote, all hosts have current certificates, and the store has three replicas.
func (j *joined) voters() {
	j.t.Helper()
	testlan.Eventually(j.t, "three keepers vote", func() bool {
		var s keeperapi.Status
		var trust keeperapi.Trust
		status, _ := j.try("", "keeper", "status", "-o", "json")
		hosts, _ := j.try("", "trust", "-o", "json")
		return json.Unmarshal([]byte(status), &s) == nil && json.Unmarshal([]byte(hosts), &trust) == nil && len(s.Members) == 3 &&
			!slices.ContainsFunc(s.Members, func(m keeperapi.Member) bool { return !m.Voter || !m.OK }) &&
			!slices.ContainsFunc(trust.Hosts, func(h keeperapi.HostInfo) bool { return !h.UpToDate })
	})
	j.do("", "trust", "update")
	testlan.Eventually(j.t, "the store has three replicas", func() bool {
		out, _ := j.try("", "store")
		return strings.Contains(out, "3 of 3 replicas in sync")
	})
}

// newJoined has four hosts with nothing on them.
func newJoined(t testing.TB, flags []string) *joined {
	j := &joined{fleet: &fleet{t: t, lan: testlan.New(t), key: []byte(rand.Text() + rand.Text())}, home: testlan.ShortDir(t), keepers: map[*node]*testlan.Process{}}
	key := filepath.Join(j.home, "key")
	if err := os.WriteFile(key, j.key, 0o600); err != nil {
		t.Fatal(err)
	}
	j.flags = append([]string{"--auth-jwt-hs256-secret-file", key, "--loops", "1"}, flags...)
	for _, host := range []string{"n1", "n2", "n3", "n4"} {
		j.lan.Host(host)
	}
	return j
}

func startJoined(t testing.TB, flags []string) *joined {
	j := newJoined(t, flags)
	j.nodes = []*node{j.setUp("n1", "init")}
	for _, host := range []string{"n2", "n3"} {
		j.nodes = append(j.nodes, j.setUp(host, "join", j.invite()))
	}
	j.voters()
	j.healthy()
	return j
}

func (n *node) identity(program string) identity.Dir {
	return identity.Dir(filepath.Join(n.state, "var/lib", program, "identity"))
}

func (n *node) read(file string) string {
	text, err := os.ReadFile(file)
	if err != nil {
		n.t.Fatal(err)
	}
	return string(text)
}

// secrets returns the node's CA file and fleet secret.
func (n *node) secrets() (ca, secret string) {
	var p keeperapi.Peers
	if err := json.Unmarshal([]byte(n.read(n.state+"/var/lib/pushd/fleet.json")), &p); err != nil || len(p.Accepted) > 0 {
		n.t.Fatalf("%s accepts %d more secrets: %v", n.id, len(p.Accepted), err)
	}
	return n.read(n.identity("pushd").Path(identity.CAFile)), p.Secret
}

// TestRotateAndRemove rotates the secret and the CA, removes a running node, and replaces the host that
// founded the fleet under a new name, all under the checker.
func TestRotateAndRemove(t *testing.T) {
	var j *joined
	underTrafficOf(t, false, func(flags []string) *fleet { j = startJoined(t, flags); return j.fleet }, func(c *crowd, _ *publisher) {
		dropped := c.dropped.Load()
		oldCA, oldSecret := j.nodes[0].secrets()
		backEnd := filepath.Join(j.home, "old-ca.pem")
		if err := os.WriteFile(backEnd, []byte(oldCA), 0o600); err != nil {
			t.Fatal(err)
		}
		timed := func(args ...string) {
			began := time.Now()
			j.do("", args...)
			t.Logf("%v took %s", args, time.Since(began).Round(time.Millisecond))
		}
		timed("rotate", "secret")
		timed("rotate", "ca")
		for _, n := range j.nodes {
			if ca, secret := n.secrets(); strings.Contains(ca, oldCA) || secret == oldSecret {
				t.Errorf("%s still has the old CA or secret", n.id)
			}
		}
		for _, file := range []string{backEnd, j.nodes[0].identity("pushd").Path(identity.CAFile)} {
			j.do("", "--keeper-ca", file, "stats")
			if out, err := exec.Command("curl", "-sS", "--noproxy", "*", "--cacert", file, "https://"+j.lan.Addr("n2")+":7403/").CombinedOutput(); err != nil {
				t.Errorf("a back end with %s: %v, %s", file, err, out)
			}
		}

		extra := j.setUp("n4", "join", j.invite())
		testlan.Eventually(t, "n4 uses the store", func() bool { return stores(t, extra, "before") })
		timed("nodes", "remove", "n4")
		j.opensNothing(extra)
		j.powerOff(extra)
		if n := c.dropped.Load() - dropped; n > 0 {
			t.Errorf("%d clients were dropped", n)
		}

		j.voters()
		first := j.nodes[0]
		j.refused("which you are using", "", "nodes", "remove", "n1")
		operator := j.do("", "invite", "--operator", "admin")
		j.config = "operator"
		j.do("", "join", operator)
		j.powerOff(first)
		timed("nodes", "remove", "n1")
		old := *first // with a socket that the publishers do not know
		old.socket = first.state + "/old.sock"
		old.args, old.api = append(slices.Clone(first.args), "--admin-socket", old.socket), pushdapi.New(old.socket, pushdapi.Options{Timeout: askMax})
		t.Cleanup(old.end)
		j.boot(&old, "n4")
		j.opensNothing(&old)
		j.refusesKeeper(&old)
		j.powerOff(&old)
		fresh := j.setUp("n1", "join", j.invite(), "--name", "n5")
		(&fleet{t: t, nodes: []*node{fresh, j.nodes[1], j.nodes[2]}}).linked()
		if err := errors.Join(os.Rename(first.state, first.state+".old"), os.Symlink(fresh.state, first.state)); err != nil { // the publishers use its socket
			t.Fatal(err)
		}
		first.proc = fresh.proc
		j.voters()
		j.healthy()
		c.whole(t)
	})
}

func stores(t testing.TB, n *node, data string) bool {
	r, err := n.api.Send(t.Context(), pushdapi.Send{User: "erin", Class: "stored", Data: []byte(`"` + data + `"`)})
	return err == nil && r.Stored == 1
}

// opensNothing checks a removed machine that runs with its old disk.
func (j *joined) opensNothing(n *node) {
	j.t.Helper()
	j.stopsAsRemoved(n)
	// Without keepers that refuse it, the node tries its links and the store with the secret that it has.
	alone := append(slices.Clone(n.args), "--identity-dir", "", "--keeper", n.state+"/none.sock", "--knob", "publish.wait=1s")
	n.proc = testlan.Launch(j.t, "n4", append([]string{n.program}, alone...)...)
	planted := rand.Text()
	testlan.Eventually(j.t, "the fleet stores a message", func() bool { return stores(j.t, j.nodes[1], planted) })
	testlan.Eventually(j.t, n.id+" is refused by the other nodes", func() bool { return n.proc.Logged("different fleet secret") })
	if out, _ := j.try("", "--timeout", "1s", "--node", n.socket, "inbox", "erin"); strings.Contains(out, planted) {
		j.t.Errorf("%s reads the store", n.id)
	}
	if s := n.stats(); s == nil || slices.ContainsFunc(s.Links, func(l pushdapi.Link) bool { return l.Received > 0 }) {
		j.t.Errorf("%s has a link: %+v", n.id, s)
	}
	j.refused("was removed", "", "--token-file", n.identity("pushd").Path(identity.TokenFile), "nodes")
}

// refusesKeeper checks that the certificate of a removed keeper does not open the port between keepers, as that of a member does.
func (j *joined) refusesKeeper(gone *node) {
	f := func(n *node, want bool) {
		cert, err := tls.LoadX509KeyPair(n.identity("keeper").Path(identity.CertFile), n.identity("keeper").Path(identity.KeyFile))
		if err != nil {
			j.t.Fatal(err)
		}
		c, err := tls.Dial("tcp", net.JoinHostPort(j.lan.Addr("n2"), keeperapi.RaftPort), &tls.Config{InsecureSkipVerify: true,
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &cert, nil }})
		if err != nil {
			j.t.Fatal(err)
		}
		defer c.Close()
		_, _ = io.WriteString(c, "pfk1c\x00"+`{"kind":"status"}`)
		if answer, _ := io.ReadAll(c); strings.Contains(string(answer), "has_state") != want {
			j.t.Errorf("the keeper of %s gets %q", n.id, answer)
		}
	}
	f(j.nodes[2], true)
	f(gone, false)
}

// TestHostMissesRotations has a host return after the CA and the secret that it knows were retired.
func TestHostMissesRotations(t *testing.T) {
	j := startJoined(t, []string{"--knob", "inbox.bytes_max=64MB", "--knob", "drain.window=0s"})
	away := j.nodes[2]
	away.proc.Term(t)
	j.powerOff(away)
	for _, what := range []string{"ca", "secret", "ca"} {
		j.do("", "rotate", what)
	}
	j.refused("not a majority", "", "nodes", "remove", "n2")
	j.boot(away, away.id)
	j.voters()
	j.linked()
}

// TestJoinTokens tries the tokens and names that must be refused, in a fleet with the operator's own CA.
func TestJoinTokens(t *testing.T) {
	j := newJoined(t, []string{"--knob", "drain.window=0s"})
	ownCA := func(name string) (cert string, flags []string) {
		ca, err := pki.NewCA(name, time.Now())
		path := filepath.Join(j.home, name)
		if err := errors.Join(err, os.WriteFile(path+".pem", []byte(ca.Cert), 0o600), os.WriteFile(path+".key", []byte(ca.Key), 0o600)); err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(ca.Cert), []string{"--ca-cert", path + ".pem", "--ca-key", path + ".key"}
	}
	cert, flags := ownCA("own")
	first := j.setUp("n1", append([]string{"init"}, flags...)...)
	token := j.invite()
	if got := j.do("", "trust", "ca"); got != cert {
		t.Errorf("the fleet's CA is %s", got)
	}
	revoked := strings.Fields(j.do("", "invite", "revoke", j.do("", "invite", "--operator", "read")))[2]
	j.refused("no usable join token", "", "invite", "revoke", revoked)
	if list := j.do("", "invite", "list"); strings.Count(list, "init@n1") != 4 || strings.Contains(list, revoked) {
		t.Errorf("want the three join tokens of init and one more:\n%s", list)
	}
	var brief struct {
		Token   string
		Expires time.Time
	}
	testlan.Eventually(t, "a token with a short life is registered in time", func() bool {
		out, _ := j.try("", "invite", "--for", "1s", "-o", "json")
		return json.Unmarshal([]byte(out), &brief) == nil
	})
	var foreign struct {
		Tokens []string `json:"host_tokens"`
	}
	otherRoot := testlan.ShortDir(t)
	if err := json.Unmarshal([]byte(j.do("n4", "init", "--fleet", "other", "--name", "n4", "--address", j.lan.Addr("n1"), "--root", otherRoot, "-o", "json")), &foreign); err != nil {
		t.Fatal(err)
	}
	lost := &node{t: t, id: "n4", program: testlan.Program("pushd"), args: []string{"--config", otherRoot + "/etc/pushd/pushd.toml", "--loops", "1"},
		api: pushdapi.New(otherRoot+"/run/pushd/admin.sock", pushdapi.Options{Timeout: askMax})}
	t.Cleanup(lost.end)
	lost.run()
	testlan.Eventually(t, "a host that has never reached its keepers does not call a user absent", func() bool {
		r, err := lost.api.Send(t.Context(), pushdapi.Send{User: "erin", Data: []byte("0")})
		return err == nil && r.Absent == 0 && r.Dropped["unreachable"] == 1
	})
	f := func(says, token string, flags ...string) {
		t.Helper()
		j.refused(says, "n3", append([]string{"join", token, "--root", t.TempDir()}, flags...)...)
	}
	f("does not belong to the fleet", foreign.Tokens[0], "--name", "n3")
	f("does not know the join token", token[:len(token)-26]+rand.Text(), "--name", "n3")
	f("not a join token", token[:len(token)-1], "--name", "n3")
	f("already in the fleet", token, "--name", "n1")
	f("already in the fleet", token, "--name", "n3", "--address", j.lan.Addr("n1"))
	f("loopback", token, "--name", "n3", "--address", "127.0.0.1")
	j.refused("already set up", "n1", "join", token, "--name", "n9", "--root", first.state)
	renewalFails := func() bool {
		s := first.stats()
		return s != nil && slices.ContainsFunc(s.Problems, func(p pushdapi.Problem) bool { return strings.Contains(p.Message, "renewal is failing") })
	}
	obstacle := first.identity("pushd").Path(identity.CertFile + ".new") // a new keeper makes n1 renew
	if err := os.MkdirAll(obstacle+"/x", 0o700); err != nil {
		t.Fatal(err)
	}
	second := j.setUp("n2", "join", token) // none of that has spent it
	testlan.Eventually(t, "n1 reports that it cannot renew", renewalFails)
	if err := os.RemoveAll(obstacle); err != nil {
		t.Fatal(err)
	}
	testlan.Eventually(t, "n1 renews", func() bool { return !renewalFails() })
	f("already used by n2", token, "--name", "n3")
	testlan.Eventually(t, "the token's time is over", func() bool { return time.Since(brief.Expires) > time.Second })
	f("expired at", brief.Token, "--name", "n3")

	j.refused("is valid only for its node's session", "", "--token-file", second.identity("pushd").Path(identity.TokenFile), "nodes")
	testlan.Eventually(t, "n2 has a session", func() bool { s := second.stats(); return s != nil && s.Follow.Connected })
	cert, flags = ownCA("next")
	j.do("", append([]string{"rotate", "ca"}, flags...)...)
	if got, _ := second.secrets(); strings.TrimSpace(got) != cert {
		t.Errorf("n2 trusts %s", got)
	}
	second.proc.Term(t)
	second.args = append(second.args, "--node-name", "n7")
	second.run()
	testlan.Eventually(t, "the token of n2 is refused for another name", func() bool { return second.proc.Logged("belongs to the host n2") })
}

// TestRemoveInAFleetSetUpByHand removes a node of a fleet without a CA, and takes it back.
func TestRemoveInAFleetSetUpByHand(t *testing.T) {
	f := startFleetOn(t, 3, func(*node) {}, "--knob", "drain.window=0s")
	f.linked()
	j, gone := &joined{fleet: f, home: filepath.Dir(f.nodes[0].socket)}, f.nodes[2]
	keeper := []string{"--keeper", filepath.Join(j.home, "keeper.sock")}
	j.refused("also uses the token nodes", "", append(keeper, "nodes", "remove", "n3", "--token", "nodes")...)
	j.refused("not created with pushctl init", "", append(keeper, "rotate", "ca")...)
	before := gone.read(gone.state + "/fleet.json")
	if out := j.do("", append(keeper, "nodes", "remove", "n3", "-o", "json")...); !strings.Contains(out, "can still access the keepers") {
		t.Errorf("no warning of the shared token: %s", out)
	}
	testlan.Eventually(t, "n3 is not ready", func() bool { s := gone.stats(); return s != nil && !s.Ready() })
	var old, kept, now keeperapi.Peers
	err := errors.Join(json.Unmarshal([]byte(before), &old), json.Unmarshal([]byte(gone.read(gone.state+"/fleet.json")), &kept),
		json.Unmarshal([]byte(gone.read(f.nodes[0].state+"/fleet.json")), &now))
	if err != nil || now.Secret == old.Secret || kept.Secret != old.Secret || len(kept.Accepted)+len(now.Accepted) > 0 {
		t.Errorf("n3 has learned the new secret, or n1 has not: %v", err)
	}
	(&fleet{t: t, nodes: f.nodes[:2]}).linked()
	j.do("", append(keeper, "nodes", "forget", "n3")...)
	f.linked()
}

// TestRevokedTokenEndsLinks removes the token of a node that keeps running, and is still listed and linked.
func TestRevokedTokenEndsLinks(t *testing.T) {
	f := startFleetOn(t, 2, func(*node) {}, "--knob", "drain.window=0s")
	j, stays, gone := &joined{fleet: f, home: filepath.Dir(f.nodes[0].socket)}, f.nodes[0], f.nodes[1]
	keeper := []string{"--keeper", filepath.Join(j.home, "keeper.sock")}
	own := filepath.Join(j.home, "own")
	if err := os.WriteFile(own, []byte(j.do("", append(keeper, "keeper", "tokens", "add", "n2", "--role", "operate")...)), 0o600); err != nil {
		t.Fatal(err)
	}
	gone.proc.Term(t)
	gone.args = append(gone.args, "--keeper-token-file", own)
	gone.run()
	f.healthy()
	j.do("", append(keeper, "rotate", "secret")...) // from now on, the list has the nodes' keys
	f.linked()
	j.do("", append(keeper, "keeper", "tokens", "remove", "n2")...)
	testlan.Eventually(t, "n2 is refused", func() bool { return gone.proc.Logged("different fleet secret") })
	testlan.Eventually(t, "n1 drops n2", func() bool { s := stays.stats(); return s != nil && len(s.Links) == 0 })
}
