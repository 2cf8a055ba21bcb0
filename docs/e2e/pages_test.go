//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testacme"
)

// assumed describes the situation that a page takes for granted.
type assumed struct {
	node    string          // starts the node that is already running
	prepare func(*terminal) // creates the files, clients and messages that the commands refer to
	replace []string        // pairs of a placeholder or long duration on the page, and its value in the test
	outcome []string        // commands that succeed if the page has had the effect that it describes
	sequels []string        // pages whose commands run afterwards, on the same fleet
}

const (
	demoNode = "pushd --auth none --node-name demo --inbox 1" // as in scripts/run.sh
	gw1      = "pushd --inbox 1 --node-name gw-1"
	// newCertificate is followed by the files for the key and the self-signed certificate.
	newCertificate = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test " +
		"-addext subjectAltName=DNS:localhost,DNS:gw-1.example "
	newTokenKey = "openssl genpkey -algorithm ed25519 -out token.key && openssl pkey -in token.key -pubout -out keys.json"
)

// shortDemo shortens the probes of the pages that use "make run", and expects their harmful rollout to be undone.
var shortDemo = []string{"sudo bin/", "", "--node 127.0.0.1:7401", "--node 127.0.0.1:7401 --duration 1s",
	"queue.messages_max 1 --plan 1,all", "queue.messages_max 1 --plan 1,all | grep '^rolled back on demo'"}

func startDemo(x *terminal) {
	x.leave("", "pushctl bench demo\n")()
	x.await("pushctl top --by wait | grep -Eq ' u-1 +ws +1,024 '")
}

// assumptions is indexed by the file name of a page, or by the path of a README.
var assumptions = map[string]assumed{
	"start.md":      {node: gw1},
	"keeper-api.md": {node: gw1 + " --label app=shop"},
	"fleet.md": {sequels: []string{"backup.md", "rotation.md"}, prepare: func(x *terminal) {
		startPebble(x)
		x.output(`printf '[shop]\nid = "1001"\nkey = "shop-key"\nsecrets = ["%s"]\n' "$(openssl rand -hex 20)" > pusher.toml`)
	}, replace: []string{
		"--domain push.example.com", "${PEBBLE_FLAGS:?}", "push.example.com", testacme.Domain, "curl ", "curl $CURL_FLAGS ",
		"init --restore", "init --drill --restore", // the next page needs the old fleet
	}},
	"load.md":     {replace: []string{"pushd --advertise", "pushd --node-name gw-1 --advertise"}},
	"upgrades.md": {node: gw1, prepare: connect("user=alice")},
	"sizing.md": {replace: []string{
		"--conns 200k", "--conns 100",
		"--conns 10000 --rate 1000/s --for 60s", "--conns 100 --rate 100/s --for 1s --allow-invalid",
	}},
	"README.md": {node: demoNode, prepare: startDemo, replace: shortDemo},
	"ten-minutes.md": {
		node:    demoNode,
		prepare: startDemo,
		replace: append([]string{"--soak 30s", "--soak 1s"}, shortDemo...),
		outcome: []string{
			"pushctl why u-1 --for 2s | grep -q '^Messages arrive .* late. The client '",
			"pushctl top --by wait | grep -Eq ' u-1 +ws +64 '",
		},
	},
	"rooms.md":           {prepare: saveTOML("../guides/rooms.md", "fleet.toml"), outcome: []string{"pushctl group room:7 | grep -q '^messages_max *10,000'"}},
	"history.md":         {node: gw1},
	"missing-message.md": {prepare: shell(`curl -f 127.0.0.1:7401/v1/send -d '{"user":"u-1042","class":"stored","id":"bill-1","data":1}'`)},
	"slow-clients.md": {
		prepare: connect("user=u1"),
		replace: []string{"0.1.1", `$(curl -s 127.0.0.1:7401/v1/users/u1 | sed 's/.*"conn":"\([^"]*\)".*/\1/')`},
	},
	"other-servers.md": {
		// To these commands, pushd is a TCP server like any other.
		node:    gw1,
		prepare: connect("user=u1", "--local-port 20000"),
		replace: []string{"sudo ", "", "$(pidof -s mosquitto)", `$(ss -Hltnp src :7400 | sed -n '1s/.*pid=\([0-9]*\).*/\1/p')`, ":46806", ":20000 --for 1s"},
	},
	"experiments.md": {
		node:    gw1,
		prepare: startDemo,
		replace: []string{
			"--from gw-1", "--from 127.0.0.1:7401", "--to lab-1", "--to 127.0.0.1:7601",
			"< 250ms'", "< 1h && drops <= 100%' --max 1x --step 200ms",
		},
	},
	"network.md": {
		prepare: shell(newCertificate + "-keyout key -out cert"),
		replace: []string{
			"pushd …", "pushd check-config --inbox 3 --api :7403 --api-tls-cert cert --api-tls-key key",
			"keeper …", "keeper check-config --bootstrap-expect 1 --raft :7411 --raft-tls-ca cert --raft-tls-cert cert --raft-tls-key key " +
				"--api :7410 --api-tls-cert cert --api-tls-key key",
		},
	},
	"config.md": {
		node:    gw1,
		prepare: shell(newCertificate + "-keyout privkey.pem -out fullchain.pem"),
		replace: []string{"--soak 1m", "--soak 1s"},
	},
	"remote-access.md": {
		prepare: shell(newCertificate + "-keyout gw-1.key -out gw-1.pem && cp gw-1.pem ca.pem"),
		replace: []string{"curl ", "curl --resolve gw-1.example:7403:127.0.0.1 ", "/run/keeper/keeper.sock", "/run/pushd/keeper.sock"},
	},
	"tokens.md": {prepare: shell(newTokenKey), replace: []string{"https://login.example/jwks.json", "keys.json"}},
	"tls.md": {
		prepare: func(x *terminal) {
			x.output(newCertificate + "-keyout push.key -out push.pem && " + newTokenKey)
			x.t.Setenv("JWT", strings.TrimSpace(x.output("pushctl token --sub alice --key token.key")))
			x.t.Setenv("SSL_CERT_FILE", "push.pem")
		},
		replace: []string{"wss://push.example.com", "wss://localhost -o ndjson"},
	},
	"shards.md": {
		node: gw1 + " --label region=us",
		prepare: func(x *terminal) {
			x.leave("", "pushd --node-name gw-4 --label region=eu --shard eu-1 --inbox 1 --keeper 127.0.0.1:7410 "+
				"--listen 127.0.0.1:7600 --private 127.0.0.1:7601 --admin-socket $PWD/gw-4.sock --state-dir $PWD/gw-4\n")()
			x.await("pushctl nodes | grep -q gw-4")
		},
	},
}

// notRun lists the shell blocks that TestCommands cannot run, by their first words, and says why.
var notRun = map[string]string{
	"make run":                "builds the programs; the other blocks run against the same kind of node",
	"pushctl invite --shadow": "needs a fleet and a further host; pushd/cluster/e2e sets up a shadow this way",
	"go install":              "installs into the Go workspace; make build compiles the same packages",
	"make package":            "installs into the system; systemd/e2e does that in a container",
	"make image  ":            "needs podman and the image; systemd/e2e runs the image",
	"make image chart":        "needs a registry and a cluster; scripts/bench/kubernetes.sh installs the chart",
	"kubectl create secret":   "needs a cluster; examples/kubernetes/e2e runs the CronJob's pod",
	"helm upgrade push":       "needs a cluster; examples/kubernetes/e2e scales the fleet, and runs the CronJob's pod",
	"echo 'OPTIONS=":          "needs systemd; systemd/e2e runs the exporter's unit in a container",
	"python3 -m http.server":  "only serves the page, which clients/js opens in a browser",
	"$ systemctl start":       "needs systemd; systemd/e2e starts the unit in a container",
	"export CLASSPATH=":       "needs Java libraries; examples/e2e compiles and runs the demo",
	"make js":                 "builds the npm package, as scripts/test.sh does",
	"make build && BIN=":      "is a benchmark",
	"make bench-users":        "is a benchmark",
}

// TestEveryShellBlockRunsOrSaysWhyNot keeps a new block of commands from going untested unnoticed.
func TestEveryShellBlockRunsOrSaysWhyNot(t *testing.T) {
	used := map[string]bool{}
	for _, path := range manualPages(t) {
		for _, block := range readBlocks(t, path) {
			if block.language != "sh" && block.language != "console" {
				continue
			}
			excused := false
			for start := range notRun {
				if strings.HasPrefix(block.text, start) {
					used[start], excused = true, true
				}
			}
			if !excused {
				t.Errorf("%s: mark this block \"sh run\", or add it to notRun with the reason:\n%s", path, block.text)
			}
		}
	}
	for start := range notRun {
		if !used[start] {
			t.Errorf("no block starts with %q; remove it from notRun", start)
		}
	}
}

func shell(command string) func(*terminal) {
	return func(x *terminal) { x.output(command) }
}

// saveTOML saves the first TOML block of a page, as its reader would.
func saveTOML(page, file string) func(*terminal) {
	return func(x *terminal) {
		blocks := readBlocks(x.t, page)
		first := slices.IndexFunc(blocks, func(b block) bool { return b.language == "toml" })
		if first < 0 {
			x.t.Fatalf("%s has no TOML block", page)
		}
		if err := os.WriteFile(filepath.Join(x.dir, file), []byte(blocks[first].text), 0o600); err != nil {
			x.t.Fatal(err)
		}
	}
}

func connect(query string, curlFlags ...string) func(*terminal) {
	return func(x *terminal) {
		x.leave("", "curl -sN "+strings.Join(curlFlags, " ")+" '127.0.0.1:7400/connect?"+query+"'\n")()
	}
}

func isSequel(name string) bool {
	for _, page := range assumptions {
		if slices.Contains(page.sequels, name) {
			return true
		}
	}
	return false
}

// manualPages returns the paths of the pages with commands for users, without the generated reference.
func manualPages(t *testing.T) []string {
	pages := []string{"../../README.md", "../../clients/js/README.md"}
	for _, folder := range []string{".", "concepts", "guides", "internals", "protocol"} {
		found, err := filepath.Glob(filepath.Join("..", folder, "*.md"))
		if err != nil || len(found) == 0 {
			t.Fatalf("no pages in docs/%s: %v", folder, err)
		}
		pages = append(pages, found...)
	}
	return pages
}

// block is a fenced block of code.
type block struct{ language, text string }

var fenced = regexp.MustCompile("(?ms)^```([^\n]*)\n(.*?)^```$")

func readBlocks(t *testing.T, path string) (blocks []block) {
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range fenced.FindAllStringSubmatch(string(page), -1) {
		blocks = append(blocks, block{m[1], m[2]})
	}
	return blocks
}
