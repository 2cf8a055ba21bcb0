//go:build e2e

package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

// list is a set of promises, a line each.
type list map[string]bool

func (l list) add(words ...string) { l[strings.Join(words, " ")] = true }

func read(t *testing.T, name string) list {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	l := list{}
	for line := range strings.Lines(string(text)) {
		l.add(strings.TrimSpace(line))
	}
	return l
}

var (
	daemonFlag  = regexp.MustCompile(`(?m)^ +(--[a-z0-9-]+)`)
	commandName = regexp.MustCompile(`^\.SS (pushctl .*)`)
	commandFlag = regexp.MustCompile(`--[a-z0-9-]+|(?:^|[ ,])-[a-zA-Z0-9]\b`)
)

// flags lists those of all programs, from their own help.
func (l list) flags(t *testing.T, programs string) {
	t.Helper()
	help := func(program string, args ...string) string {
		out, err := exec.Command(filepath.Join(programs, program), args...).Output()
		if err != nil {
			t.Fatalf("%s %v: %v", program, args, err)
		}
		return string(out)
	}
	for _, p := range []string{"pushd", "keeper"} {
		for _, m := range daemonFlag.FindAllStringSubmatch(help(p, "--help"), -1) {
			l.add("flag", p, m[1])
		}
	}
	command := "pushctl"
	for line := range strings.Lines(strings.ReplaceAll(help("pushctl", "man"), `\-`, "-")) {
		if m := commandName.FindStringSubmatch(line); m != nil {
			command = strings.TrimSpace(m[1])
			l.add("command", command)
		}
		if text, ok := strings.CutPrefix(line, `\fB-`); ok {
			names, _, _ := strings.Cut("-"+text, `\fR`)
			for _, name := range commandFlag.FindAllString(names, -1) {
				l.add("flag", command, strings.Trim(name, " ,"))
			}
		}
	}
}

// fields lists the members of a JSON text, or of several in a row.
func (l list) fields(t *testing.T, where, text string) {
	t.Helper()
	d := json.NewDecoder(strings.NewReader(text))
	for d.More() {
		var v any
		if err := d.Decode(&v); err != nil {
			t.Errorf("%s: %v in %.200s", where, err, text)
			return
		}
		l.members(where, "", v)
	}
}

func (l list) members(where, path string, v any) {
	switch v := v.(type) {
	case map[string]any:
		for k, x := range v {
			l.members(where, path+"."+k, x)
		}
	case []any:
		for _, x := range v {
			l.members(where, path+"[]", x)
		}
	case nil: // of any kind
	default:
		l.add("field", where, strings.TrimPrefix(path, "."), map[string]string{"string": "string", "float64": "number", "bool": "bool"}[fmt.Sprintf("%T", v)])
	}
}

var sample = regexp.MustCompile(`(?m)^([a-z][a-zA-Z0-9_]*)(?:\{(.*)\})? `)

func (l list) metrics(page string) {
	for _, m := range sample.FindAllStringSubmatch(page, -1) {
		var labels []string
		for _, part := range strings.Split(m[2], `",`) {
			name, _, _ := strings.Cut(part, "=")
			labels = append(labels, name)
		}
		l.add("metric", m[1]+"{"+strings.Join(labels, ",")+"}")
	}
}

// connectClients connects a client that reads and one that has stopped, and lets messages
// wait for the latter.
func connectClients(n *testprogram.Node) {
	n.T.Helper()
	var stopped net.Conn
	for _, user := range []string{"reads", "stopped"} {
		c, err := net.Dial("tcp", n.ClientAddress())
		if err != nil {
			n.T.Fatal(err)
		}
		n.T.Cleanup(func() { c.Close() })
		fmt.Fprintf(c, "GET /connect?user=%s&stream=1 HTTP/1.1\r\nHost: x\r\nAccept: application/x-ndjson\r\n\r\n", user)
		if user == "reads" {
			go func() { // ends with the connection
				for b := make([]byte, 1<<16); err == nil; {
					_, err = c.Read(b)
				}
			}()
		} else {
			stopped = c
			_ = c.(*net.TCPConn).SetReadBuffer(64 << 10) // reading would let the buffer grow
		}
	}
	body, _ := json.Marshal(map[string]any{"users": []string{"reads", "stopped"}, "data": strings.Repeat("x", 60_000)})
	send := func() {
		res, err := n.HTTP.Post("http://node/v1/send", "application/json", bytes.NewReader(body))
		if err == nil {
			res.Body.Close()
		}
	}
	n.Eventually("messages wait", func() bool {
		send()
		return strings.Contains(n.Get("/v1/top"), `"user":"stopped"`) && strings.Contains(n.Get("/v1/conns/"+connID(n, "stopped")), `"queued":`)
	})
	path := "/v1/conns/" + connID(n, "stopped")
	n.Eventually("the fields of a late client and of a passed check appear", func() bool {
		send()
		conn, stats := n.Get(path), n.Get("/v1/stats")
		if strings.Contains(conn, `"silent_seconds"`) { // only a client with signs of life is unserved
			_, _ = stopped.Read(make([]byte, 1<<20))
			return false
		}
		isLate := strings.Contains(conn, `"kind":"late"`) && strings.Contains(conn, `"unacked_bytes"`)
		isCounted := strings.Contains(stats, `"unacked_bytes"`) && regexp.MustCompile(`"users":\d+,"unserved"`).MatchString(stats)
		return isLate && isCounted && strings.Contains(stats, `"verified"`) && strings.Contains(stats, `"reported":{`)
	})
}

// connID is the number of a user's connection.
func connID(n *testprogram.Node, user string) string {
	n.T.Helper()
	var top struct {
		Rows []struct{ Conn, User string }
	}
	text := n.Get("/v1/top")
	if err := json.Unmarshal([]byte(text), &top); err != nil {
		n.T.Fatal(err)
	}
	for _, r := range top.Rows {
		if r.User == user {
			return r.Conn
		}
	}
	n.T.Fatalf("no connection of %s: %s", user, text)
	return ""
}

// use drives a node with pushctl and collects what both say.
func (l list) use(t *testing.T, pushctl, pushd string) {
	t.Helper()
	n := testprogram.Start(t, pushd, "")
	n.Eventually("it follows its keeper", func() bool {
		out, err := n.Ctl(pushctl, "nodes", "-o", "json")
		return err == nil && strings.Contains(out, "gw-1")
	})
	n.Eventually("the recorder has the two samples that a rate needs", func() bool {
		out, err := n.Ctl(pushctl, "rec", "show", "--from", "-5m", "-o", "json")
		if err != nil {
			return false
		}
		seen := list{}
		seen.fields(t, "rec", out)
		return seen["field rec values.delivered[] number"]
	})
	connectClients(n)
	id := connID(n, "stopped")
	for _, path := range []string{"/v1/stats", "/v1/top", "/v1/closed", "/v1/knobs", "/v1/version"} {
		l.fields(t, path, n.Get(path))
	}
	l.fields(t, "/v1/conns/{id}", n.Get("/v1/conns/"+id))
	l.fields(t, "/v1/users/{user}", n.Get("/v1/users/reads"))
	l.metrics(n.Get("/metrics"))
	for _, args := range [][]string{
		{"knob", "set", "queue.messages_max", "512", "--why", "memory"},
		{"knob", "set", "heartbeat.ws.interval", "20s", "--on", "app=shop", "--for", "1h"},
		{"knob", "freeze", "conns.max", "--why", "football"},
		{"stats"}, {"top"}, {"conn", id}, {"closed"}, {"nodes"}, {"version"},
		{"knob", "list"}, {"knob", "get", "queue.messages_max"}, {"knob", "explain", "queue.messages_max"}, {"knob", "history"},
		{"knob", "freezes"}, {"knob", "drift"}, {"knob", "diff"}, {"knob", "rollout"},
		{"keeper", "status"}, {"keeper", "tokens"}, {"keeper", "audit"}, {"keeper", "limits"},
		{"rec", "status"}, {"rec", "fields"}, {"rec", "show", "--from", "-5m"}, {"tee", "status"},
		{"send", "reads", `{"hello":1}`}, {"broadcast", `{"hello":2}`}, {"kick", id},
	} {
		out, err := n.Ctl(pushctl, append(args, "-o", "json")...)
		if err != nil {
			t.Errorf("pushctl %v: %v", args, err)
		}
		command := args[0]
		if slices.Contains([]string{"knob", "keeper", "rec", "tee"}, command) {
			command += ":" + args[1]
		}
		l.fields(t, "pushctl:"+command, out)
	}
}

// TestPromises holds today's programs to the list of the last release.
func TestPromises(t *testing.T) {
	t.Parallel()
	now := list{}
	now.flags(t, bin)
	now.use(t, bin, bin)
	now.useStore(t)
	if *record != "" {
		now.write(t, *record)
		return
	}
	now.holds(t, "")
}

// TestOldAndNew lets the programs of the last release work together with today's.
func TestOldAndNew(t *testing.T) {
	t.Parallel()
	old := testrelease.Programs(t, testrelease.Latest)
	for name, programs := range map[string][2]string{"old pushctl, new node": {old, bin}, "new pushctl, old node": {bin, old}} {
		t.Run(name, func(t *testing.T) {
			now := list{}
			now.use(t, programs[0], programs[1])
			now.holds(t, "field pushctl:")
		})
	}
}

// holds reports the promises of the last release that have a prefix and are not kept.
func (l list) holds(t *testing.T, prefix string) {
	t.Helper()
	for _, p := range testrelease.Promises(t, "../testdata", "promises.txt") {
		if !l[p] && strings.HasPrefix(p, prefix) {
			t.Errorf("no longer there, and not listed in breaks.txt: %s", p)
		}
	}
}

func (l list) write(t *testing.T, name string) {
	t.Helper()
	if _, err := os.Stat(name); err == nil {
		before := read(t, name)
		maps.DeleteFunc(l, func(p string, _ bool) bool { return !before[p] })
	}
	text := strings.Join(slices.Sorted(maps.Keys(l)), "\n") + "\n"
	if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}
