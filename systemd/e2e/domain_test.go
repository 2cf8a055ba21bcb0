//go:build e2e

package e2e

import (
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/testsupport/testacme"
	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

// leaderEnv is set for the copy of the test that runs in a container's network.
const leaderEnv = "E2E_CONTAINER_LEADER"

// TestInitWithDomain goes from the package to a stored message in a browser with one command. The test runs itself
// again in the container's network, which has no route to anywhere else, and starts Pebble and Chromium there.
func TestInitWithDomain(t *testing.T) {
	if leader := os.Getenv(leaderEnv); leader != "" {
		testInitWithDomain(t, &machine{t: t, leader: leader})
		return
	}
	t.Parallel()
	if _, err := exec.LookPath("chromium"); err != nil {
		t.Skip("chromium is not installed: run scripts/test-deps.sh")
	}
	m := install(t)
	m.run("hostname gw-1; ip link add lan type bridge; ip address add 10.0.0.1/24 dev lan; ip link set lan up")
	inner := exec.CommandContext(t.Context(), "nsenter", "-t", m.leader, "-n", os.Args[0], "-test.run=^TestInitWithDomain$")
	inner.Env = append(os.Environ(), leaderEnv+"="+m.leader)
	if out, err := inner.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s\n%s", err, out, m.journal())
	}
}

func testInitWithDomain(t *testing.T, m *machine) {
	pebble := testacme.Start(t, "10.0.0.1", 443)
	roots, _ := os.ReadFile(pebble.CAFile)
	m.run("echo '" + string(roots) + "' >/root/pebble.pem")
	command := "pushctl init --domain " + testacme.Domain + " --acme-directory " + pebble.Directory + " --acme-ca /root/pebble.pem"

	// This systemctl kills its caller after it has started a unit for the first time.
	m.run(`mkdir /root/killer; cd /root/killer
		printf '%s\n' '#!/bin/sh' '/bin/systemctl "$@" || exit' 'if mkdir "/root/killer/$3"; then kill -9 $PPID; fi' >systemctl; chmod +x systemctl`)
	for range 2 {
		m.says("PATH=/root/killer:$PATH "+command+" || echo status $?", "status 137")
	}
	_, snippet, _ := strings.Cut(m.says(command, "pushctl join pf1."), "Try it:\n")

	// The container has no curl.
	out, err := sh(`leader=$1 root=$2 domain=$3
		pushctl() { nsenter -t $leader -m -p env -i HOME=/root /usr/bin/pushctl "$@"; }
		curl() { command curl --noproxy '*' --cacert $root --resolve $domain:443:10.0.0.1 "$@"; }
		`+snippet, m.leader, pebble.RootFile, testacme.Domain)
	if err != nil || !strings.Contains(out, `"data":"hello"`) {
		t.Fatalf("the snippet\n%s\nprints %s: %v", snippet, out, err)
	}
	if open := m.run("ss -Hltn src :7400 | grep -v 127.0.0.1:7400 || true"); open != "" {
		t.Errorf("other machines can connect without TLS: %s", open)
	}

	frames := openInChromium(t, pebble, strings.TrimSpace(m.run("pushctl token --sub alice --key ~/.config/pushctl/fleet/client-tokens.key")))
	receives := func(data string) {
		t.Helper()
		testwait.For(patience).Until(t, "Chromium receives "+data, func() bool { return frames.Find(`"data":"`+data) != "" }, frames.String)
	}
	receives("hello")
	m.works("pushctl status")

	before := servedSerial(t, pebble)
	m.run("pushctl rotate certificate")
	m.until("the node serves the new certificate", func() bool { return servedSerial(t, pebble) != before })
	pid := m.show("pushd", "MainPID")
	m.run(`echo 'presence.groups = ["room:*"]' | pushctl config set settings - --merge --no-wait`)
	m.until("a new process has the settings", func() bool { return m.show("pushd", "MainPID") != pid })
	m.works(`pushctl send alice --class stored '"still connected"'`)
	receives("still connected") // the page does not reconnect

	m.run("ip address add 10.0.0.2/24 dev lan; pushctl readdress 10.0.0.2")
	m.says("pushctl trust; pushctl inbox alice", "10.0.0.2", "still connected")
	servedSerial(t, pebble)

	changeDomains(t, m, pebble)
}

// changeDomains adds a name, mistypes another, changes the CA, meets a rate limit and removes the first name.
func changeDomains(t *testing.T, m *machine, first *testacme.Server) {
	const eu = "eu.test"
	token := strings.TrimSpace(m.run("pushctl token --sub bob --key ~/.config/pushctl/fleet/client-tokens.key"))
	clients := []*testprogram.Log{connectTo(t, first, testacme.Domain, token)}
	connected := func(data string) {
		t.Helper()
		m.works("pushctl send bob --class stored '\"" + data + "\"'")
		for _, lines := range clients {
			testwait.For(patience).Until(t, "a client receives "+data, func() bool { return lines.Find(data) != "" }, lines.String)
		}
	}
	served := func(issuer *testacme.Server, name string) bool {
		c, err := dialDomain(t, issuer, name)
		return err == nil && c.Close() == nil
	}

	m.says("pushctl domain add "+eu, testacme.Domain+"  kept", "+ "+eu, "Undo: pushctl domain remove "+eu)
	clients = append(clients, connectTo(t, first, eu, token))
	connected("added")

	m.says("! pushctl domain add "+testacme.Mistyped+" 2>&1", "Could not resolve", "the change was undone")
	connected("mistyped")

	second := testacme.Start(t, "10.0.0.1", 443)
	roots, _ := os.ReadFile(second.CAFile)
	m.run("echo '" + string(roots) + "' >/root/second.pem")
	change := " --acme-directory " + second.Directory + " --acme-ca /root/second.pem"
	m.says("pushctl domain add "+eu+change, "now from "+second.Directory)
	m.until("each name has its issuer", func() bool { return served(second, eu) && served(first, testacme.Domain) })
	connected("changed")

	second.RetryAfter.Store(34 * 3600)
	for range 2 {
		m.says("! pushctl domain add "+testacme.Domain+change+" 2>&1", "too many certificates", "accepts no order before", "the change was undone")
	}
	if second.Refused.Load() != 1 || !served(first, testacme.Domain) {
		t.Errorf("the CA refused %d orders, or the first name has lost its certificate", second.Refused.Load())
	}
	connected("limited")

	m.run("pushctl domain remove " + testacme.Domain)
	m.until("only the second name is served", func() bool { return served(second, eu) && !served(first, testacme.Domain) })
	connected("removed")
	if list := m.says("pushctl domain list", eu+"  ok"); strings.Count(list, ".test") != 1 {
		t.Errorf("the list has other names:\n%s", list)
	}
	m.works("pushctl status")
}

func dialDomain(t *testing.T, issuer *testacme.Server, name string) (*tls.Conn, error) {
	config, err := tlsfile.Client(issuer.RootFile)
	if err != nil {
		t.Fatal(err)
	}
	config.ServerName = name
	return tls.Dial("tcp", "10.0.0.1:443", config)
}

// connectTo connects a client that does not reconnect, and returns the log of what it receives.
func connectTo(t *testing.T, issuer *testacme.Server, name, token string) *testprogram.Log {
	c, err := dialDomain(t, issuer, name)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	fmt.Fprintf(c, "GET /connect?token=%s HTTP/1.1\r\nHost: %s\r\n\r\n", token, name)
	lines := &testprogram.Log{}
	go func() { _, _ = io.Copy(lines, c) }() // ends with the connection
	return lines
}

func servedSerial(t *testing.T, pebble *testacme.Server) string {
	c, err := dialDomain(t, pebble, testacme.Domain)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	return c.ConnectionState().PeerCertificates[0].SerialNumber.String()
}

// openInChromium opens one WebSocket, and returns the log of its frames.
func openInChromium(t *testing.T, pebble *testacme.Server, token string) *testprogram.Log {
	frames := &testprogram.Log{}
	page := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(frames, "%s\n", body)
		fmt.Fprintf(w, `<!doctype html><script>
			const socket = new WebSocket("wss://%s/connect?token=%s");
			socket.onmessage = socket.onclose = e => fetch("/", {method: "POST", body: e.data ?? "closed " + e.code});
			</script>`, testacme.Domain, token)
	}))
	t.Cleanup(page.Close)
	issuer := sha256.Sum256(pebble.Issuer.RawSubjectPublicKeyInfo)
	// In a PID namespace, all of Chromium's processes end with the first.
	testprogram.Run(t, exec.Command("unshare", "--pid", "--mount-proc", "--kill-child", "chromium", "--headless", "--no-sandbox", "--disable-gpu", "--no-proxy-server",
		"--disable-background-networking", "--remote-debugging-port=0", "--user-data-dir="+testprogram.ShortDir(t),
		"--host-resolver-rules=MAP "+testacme.Domain+" 10.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
		"--ignore-certificate-errors-spki-list="+base64.StdEncoding.EncodeToString(issuer[:]), page.URL))
	return frames
}
