//go:build e2e

package e2e

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

const revokedWithin = time.Second

// TestOtherMachines has a back end and an operator on machines of their own: a
// token publishes by TLS within its rights, ends within a second when it is
// revoked, and goes on with all keepers dead; pushctl finds all nodes.
func TestOtherMachines(t *testing.T) {
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("curl is not installed; scripts/test-deps.sh does it")
	}
	l := testlan.New(t)
	k := startKeepers(t, l, 1)
	var nodes []*node
	for i := range 3 {
		n := newNode(t, k, fmt.Sprintf("n%d", i+1))
		f := k.sign.Issue(n.dir, l.Addr(n.id))
		n.args = append(n.args, "--api", l.Addr(n.id)+":7403", "--api-tls-cert", f.Cert, "--api-tls-key", f.Key)
		n.run()
		nodes = append(nodes, n)
	}
	admin := k.client(testlan.Patience)
	follow(t, admin, len(nodes))
	testlan.Eventually(t, "the nodes have met", func() bool { // while they do, nobody is absent for sure
		s, err := nodes[0].api.Stats(t.Context())
		return err == nil && len(s.Links) == 2 && !s.Links[0].Silent && !s.Links[1].Silent
	})
	l.Host("shop")
	l.Host("desk")
	b := &backEnd{t, k, "https://" + l.Addr("n1") + ":7403"}
	change := func(s keeperapi.TokenSet) {
		t.Helper()
		if _, err := admin.SetToken(t.Context(), keeperapi.TokenRequest{TokenSet: s}); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"shop", "other"} {
		change(keeperapi.TokenSet{Name: name, Role: keeperapi.RolePublish, Hash: keeperapi.HashToken(name), Rights: keeperapi.Rights{Users: []string{"shop:*"}}})
	}
	testlan.Eventually(t, "the node knows the token", func() bool { return strings.Contains(b.send("other", "shop:7"), `"absent":1`) })

	t.Run("rights", func(t *testing.T) {
		b.t = t
		b.want(b.send("shop", "shop:7"), `"absent":1`)
		b.want(b.send("shop", "ann"), `"code":"scope"`)
		b.want(b.send("guessed", "shop:7"), `"code":"token"`)
		b.want(b.curl("shop", "/v1/stats"), `"code":"role"`)
	})
	t.Run("operator", func(t *testing.T) { asksFromAfar(t, k) })
	t.Run("secret", func(t *testing.T) { hidesTokens(t, k, nodes) })
	t.Run("revoked", func(t *testing.T) {
		late := lateness(t)
		s := b.stream(t, "shop")
		began := time.Now()
		change(keeperapi.TokenSet{Name: "shop", Remove: true})
		rest, _ := io.ReadAll(s)
		took := time.Since(began)
		t.Logf("a stream ended %s after its token was revoked, the machine was up to %s late", took, late())
		if !strings.Contains(string(rest), "the token was removed") || took > revokedWithin+late() {
			t.Errorf("after %s the back end was told %q", took, rest)
		}
		b.want(b.send("shop", "shop:7"), `"code":"token"`)
	})
	k.all[0].proc.Kill()
	t.Run("keepers dead", func(t *testing.T) {
		b.t = t
		b.want(b.send("other", "shop:7"), `"absent":1`)
		nodes[0].proc.Kill()
		nodes[0].run()
		testlan.Eventually(t, "the node serves again", func() bool { return strings.Contains(b.send("other", "shop:7"), `"absent":1`) })
		b.want(b.send("shop", "shop:7"), `"code":"token"`)
	})
}

// backEnd asks one node from the machine "shop", with curl.
type backEnd struct {
	t    testing.TB
	k    *keepers
	node string
}

func (b *backEnd) command(token, path string, more ...string) *exec.Cmd {
	all := append([]string{"netns", "exec", "shop", "curl", "-sN", "--cacert", b.k.ca, "-H", "Authorization: Bearer " + token, b.node + path}, more...)
	c := exec.Command("ip", all...)
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return c
}

func (b *backEnd) curl(token, path string, more ...string) string {
	out, _ := b.command(token, path, append(more, "--max-time", "30")...).Output() // what it says is looked at
	return string(out)
}

func (b *backEnd) send(token, user string) string {
	return b.curl(token, "/v1/send", "-d", fmt.Sprintf(`{"user":%q,"data":1}`, user))
}

func (b *backEnd) want(answer, part string) {
	b.t.Helper()
	if !strings.Contains(answer, part) {
		b.t.Errorf("the node says %q, want %s", answer, part)
	}
}

// stream begins to publish, and returns what the node says after the first line.
func (b *backEnd) stream(t *testing.T, token string) io.Reader {
	t.Helper()
	c := b.command(token, "/v1/publish?live=1", "-X", "POST", "-T", ".") // which reads answers meanwhile, unless it has a --max-time
	in, more, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	c.Stdin = in
	if _, err := io.WriteString(more, `{"user":"shop:7","data":1}`+"\n"); err != nil { // curl may give up on an empty pipe
		t.Fatal(err)
	}
	out, err := c.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	late := time.AfterFunc(testlan.Patience, func() { _ = c.Process.Kill() })
	t.Cleanup(func() { late.Stop(); more.Close(); _ = c.Process.Kill(); _ = c.Wait() })
	r := bufio.NewReader(out)
	if line, err := r.ReadString('\n'); err != nil || !strings.Contains(line, `"lines":1`) {
		t.Fatalf("%s, %v", line, err)
	}
	return r
}

// hidesTokens looks for the token that everybody has used in what keepers and nodes
// say and keep.
func hidesTokens(t *testing.T, k *keepers, nodes []*node) {
	said := map[string]string{}
	for _, line := range []string{"keeper tokens -o json", "keeper audit -o json", "keeper backup -", "nodes -o json"} {
		out, code := pushctl(t, k, "desk", strings.Fields(line)...)
		if said[line] = out; code != 0 || len(out) < 20 {
			t.Errorf("pushctl %s: exit %d: %s", line, code, out)
		}
	}
	dirs := []string{filepath.Join(k.all[0].dir, "state")}
	said["the keeper's log"] = k.all[0].proc.Log.String()
	for _, n := range nodes {
		dirs = append(dirs, n.dir)
		said["the log of "+n.id] = n.proc.Log.String()
	}
	for _, dir := range dirs {
		err := filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() {
				return err
			}
			text, err := os.ReadFile(path)
			said[path] = string(text)
			if errors.Is(err, os.ErrNotExist) { // a temporary file that was renamed meanwhile
				return nil
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for where, text := range said {
		if strings.Contains(text, secret) {
			t.Errorf("%s shows the token", where)
		}
	}
}

// asksFromAfar has pushctl on the machine "desk", which knows the keepers only.
func asksFromAfar(t *testing.T, k *keepers) {
	home := t.TempDir()
	put := func(path, text string) string {
		path = filepath.Join(home, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	put("pushctl/config.toml", fmt.Sprintf("current = \"prod\"\n[contexts.prod]\nkeepers = [%q]\nkeeper_ca = %q\ntoken_file = %q\n",
		k.all[0].api(), k.ca, put("token", secret)))
	ask := func(line string) (string, int) {
		c := exec.Command("ip", append([]string{"netns", "exec", "desk", testlan.Program("pushctl")}, strings.Fields(line)...)...)
		c.Env = append(os.Environ(), "XDG_CONFIG_HOME="+home, "NO_COLOR=1")
		out, _ := c.CombinedOutput()
		return string(out), c.ProcessState.ExitCode()
	}
	f := func(line string, code int, want ...string) {
		t.Helper()
		out, got := ask(line)
		if got != code {
			t.Errorf("pushctl %s: exit %d, want %d: %s", line, got, code, out)
		}
		for _, w := range want {
			if !strings.Contains(out, w) {
				t.Errorf("pushctl %s: %s\nlacks %s", line, out, w)
			}
		}
	}
	f("version", 0, "on n1", "on n2", "on n3")
	f("top", 0, "3 nodes")
	f("stats --node n2", 0, "n2 ")
	f("conn n3/0.0.1", 1, "no such connection on n3")
	testlan.Eventually(t, "all three record", func() bool {
		out, _ := ask("rec status")
		return strings.Contains(out, "n1") && strings.Contains(out, "n2") && strings.Contains(out, "n3")
	})
	f("--node n1 knob set log.level warn --local", 0, "n1")
	f("--token-file "+put("wrong", "guessed")+" top", 1, "--token-file")
	f("--keeper-ca "+tlstest.New(t).Issue(t.TempDir(), "x").CA+" top", 1, "--keeper-ca FILE")
}
