//go:build e2e && long

package e2e

import (
	"cmp"
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"io"
	random "math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

// site is the world of one scenario: three nodes on 127.0.1.*, and perhaps four HAProxy processes on 127.9.0.*. It has
// its own network and mounts, so a scenario may change the firewall and fill disks.
type site struct {
	*world
	shape
	processes [4]*testprogram.Process // of the nodes; the last is for a new one
	logs      [4]*os.File             // the pipes to which they log
	proxies   [5]*testprogram.Process // likewise
	retired   atomic.Bool             // the last proxy has replaced the first
	logsStuck atomic.Bool
	webhook   atomic.Int32 // the status of the back end's responses; at 0, it hangs
	flags     []string     // of all nodes
}

func newSite(t *testing.T, sc *scenario, seed uint64) *site {
	s := &site{shape: sc.shape(seed)}
	load := workload{seed: seed, nodes: 3, users: 400, smallApp: 40, roomSize: 10, rate: 12, roomRate: 4, start: s.startSite, route: s.addressFor}
	if s.has(storing | replicated) {
		load.stored = 0.5
	}
	if s.has(reporting) {
		load.forward = func(user, report string) { post("http://"+host(0)+":7401/v1/reports?user="+user, report) }
	}
	load.equip = func(p *phone, r *random.Rand) {
		p.subnet = byte(r.IntN(s.subnets))
		if sc.equip != nil {
			sc.equip(s, p)
		}
	}
	newWorld(t, load)
	return s
}

// post ignores failures, as the sender of a report does.
func post(url, body string) {
	if response, err := (&http.Client{Timeout: 5 * time.Second}).Post(url, "text/plain", strings.NewReader(body)); err == nil {
		response.Body.Close()
	}
}

func host(node int) string { return fmt.Sprint("127.0.1.", node+1) }

func (s *site) must(err error) {
	if err != nil && s.ctx.Err() == nil {
		s.t.Error(err)
	}
}

func (s *site) run(command ...string) {
	if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
		s.must(fmt.Errorf("%v: %w\n%s", command, err, out))
	}
}

func (s *site) write(path, text string) string {
	s.must(os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (s *site) startSite(w *world) {
	s.world = w
	s.run("ip", "link", "set", "lo", "up", "mtu", "1500")
	dir := s.t.TempDir()
	ca := tlstest.New(s.t)
	ca.Longer = 365 * 24 * time.Hour
	pair := ca.Issue(dir, "push.example")
	s.flags = []string{"--loops", "1", "--auth", "jwt", "--auth-jwt-hs256-secret-file", s.write(filepath.Join(dir, "secret"), string(s.secret)),
		"--app", "shop", "--app", "chat", "--app", "admin", "--tls-cert", pair.Cert, "--tls-key", pair.Key, "--cors-allow-origins", "https://shop.example", "--proxy-trusted", "192.0.2.1"}
	if s.has(hooked) {
		secret := s.write(filepath.Join(dir, "webhook"), "whsec_"+strings.Repeat("cHVzaGZsZWV0", 4))
		s.flags = append(s.flags, "--events-url", s.startBackEnd(""), "--events-secret-file", secret)
	}
	if s.has(keyURL) {
		key, _, err := ed25519.GenerateKey(nil)
		s.must(err)
		keys := fmt.Sprintf(`{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"old","x":%q}]}`, base64.RawURLEncoding.EncodeToString(key))
		s.flags = append(s.flags, "--auth-jwt-keys", s.startBackEnd(keys))
	}
	for i := range s.nodes {
		s.fleet = append(s.fleet, s.newNode(i))
		s.launch(i, s.fleet[i])
	}
	for _, n := range s.fleet {
		n.Eventually("the node is ready", func() bool {
			stats, err := n.api.Stats(s.ctx)
			return err == nil && stats.Ready() && len(stats.Links) == s.nodes-1 && (s.stored == 0 || stats.Inbox != nil && stats.Inbox.Ready)
		})
	}
	for i := 0; i < 4 && s.has(proxied); i++ {
		s.startProxy(i, "2m")
	}
}

func (s *site) startBackEnd(response string) (url string) {
	s.webhook.Store(http.StatusOK)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if s.webhook.Load() == 0 {
			<-s.ctx.Done()
		}
		w.WriteHeader(cmp.Or(int(s.webhook.Load()), http.StatusOK))
		_, _ = io.WriteString(w, response)
	}))
	s.t.Cleanup(server.Close)
	return server.URL
}

func (s *site) newNode(i int) *node {
	n := &node{Node: &testprogram.Node{T: s.t, Dir: testprogram.ShortDir(s.t)}, clients: host(i) + ":7400"}
	n.api = pushdapi.New(n.AdminSocket(), pushdapi.Options{})
	s.write(filepath.Join(n.Dir, "pushd.toml"), "")
	if s.has(replicated) {
		s.must(os.Mkdir(filepath.Join(n.Dir, "state"), 0o700))
		testlan.NewDisk(s.t, filepath.Join(n.Dir, "state"), "600m")
	}
	return n
}

// launch starts the process of a node. The first node has the keeper.
func (s *site) launch(i int, n *node, flags ...string) {
	own := []string{"--node-name", fmt.Sprint("gw-", i+1), "--config", filepath.Join(n.Dir, "pushd.toml"), "--state-dir", filepath.Join(n.Dir, "state"), "--admin-socket", n.AdminSocket(),
		"--listen", n.clients, "--listen-tls", host(i) + ":7443", "--private", host(i) + ":7401", "--api", host(i) + ":7403"}
	switch {
	case flags != nil:
	case i == 0:
		flags = []string{"--fleet", host(i) + ":7405", "--keeper-api", host(i) + ":7410", "--keeper-raft", host(i) + ":7411"}
	default:
		flags = []string{"--fleet", host(i) + ":7405", "--keeper", filepath.Join(s.fleet[0].Dir, "keeper.sock")}
	}
	if s.has(replicated) {
		own = append(own, "--inbox", "3", "--knob", "inbox.bytes_max=64MB")
	} else if s.has(storing) && i == 0 {
		own = append(own, "--inbox", "1")
	}
	cmd := exec.Command(filepath.Join(s.programs, "pushd"), slices.Concat(own, s.flags, flags)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Gid: uint32(firstGroup + i)}}
	cmd.Stderr = s.logPipe(i, n)
	cmd.Stdout = cmd.Stderr
	s.processes[i] = testprogram.Spawn(s.t, cmd)
	s.t.Cleanup(s.processes[i].Kill)
}

// logPipe returns a pipe that is copied to the node's log until logsStuck is set.
func (s *site) logPipe(i int, n *node) *os.File {
	file, err := os.Create(filepath.Join(n.Dir, "log"))
	s.must(err)
	out, in, err := os.Pipe()
	s.must(err)
	s.t.Cleanup(func() { out.Close() })
	go func() {
		for err == nil && !s.logsStuck.Load() {
			_, err = io.CopyN(file, out, 256)
		}
	}()
	s.logs[i] = in
	return in
}

// stop ends a node, which the balancer then avoids.
func (s *site) stop(i int, signal syscall.Signal) {
	s.fleet[i].closed.Store(true)
	s.must(s.processes[i].Cmd.Process.Signal(signal))
	<-s.processes[i].Ended
}

func (s *site) restart(i int, signal syscall.Signal, flags ...string) {
	s.stop(i, signal)
	if s.ctx.Err() == nil {
		s.launch(i, s.fleet[i], flags...)
	}
	for pause(s.ctx, time.Second) {
		if stats, err := s.fleet[i].api.Stats(s.ctx); err == nil && stats.Ready() {
			s.fleet[i].closed.Store(false)
			return
		}
	}
}

// startProxy starts a proxy, and ends the one before it together with its connections. options are for each node.
func (s *site) startProxy(i int, idleTimeout string, options ...string) {
	config := fmt.Sprintf("global\nnbthread 1\nmaxconn 2000\nlisten push\nmode tcp\nbind 127.9.0.%d:80\nsource 127.9.0.%[1]d\ntimeout connect 5s\ntimeout client %s\ntimeout server %[2]s\nbalance %s\n",
		11+i, idleTimeout, map[bool]string{false: "source", true: "random"}[s.has(roaming)])
	if s.has(tight) {
		config += fmt.Sprintf("maxconn %d\n", s.users*14/40)
	}
	options = append(options, make([]string, s.nodes)...)
	for node := range s.nodes {
		config += fmt.Sprintf("server gw-%d %s:7400 %s\n", node+1, host(node), options[node])
	}
	if s.proxies[i] != nil {
		s.proxies[i].Kill()
	}
	s.proxies[i] = testprogram.Spawn(s.t, exec.Command("haproxy", "-db", "-f", s.write(filepath.Join(s.t.TempDir(), "haproxy.cfg"), config)))
	s.t.Cleanup(s.proxies[i].Kill)
}

// addressFor plays DNS and the load balancer.
func (s *site) addressFor(p *phone) string {
	switch open := slices.DeleteFunc(slices.Clone(s.fleet), func(n *node) bool { return n.closed.Load() }); {
	case s.has(proxied) && p.index%4 == 0 && s.retired.Load():
		return "127.9.0.15:80"
	case s.has(tight):
		return fmt.Sprintf("127.9.0.%d:80", 11+random.IntN(4))
	case s.has(proxied):
		return fmt.Sprintf("127.9.0.%d:80", 11+p.index%4)
	case len(open) > 0 && (s.has(roaming) || p.home.closed.Load()):
		return open[random.IntN(len(open))].clients
	}
	return p.home.clients
}

// discard makes the firewall drop the packets that match a rule of nftables.
func (s *site) discard(rule string, args ...any) {
	s.run("nft", "add table ip site; add chain ip site in { type filter hook input priority 0; }; add rule ip site in "+fmt.Sprintf(rule, args...)+" drop")
}

// firstGroup is the group ID of the first node. All nodes dial from one address, so the firewall needs their groups.
const firstGroup = 5000

// separate drops the packets of the links between two nodes.
func (s *site) separate(a, b int) {
	s.run("nft", "add table ip site; add chain ip site out { type filter hook output priority 0; }")
	for from, to := range map[int]int{a: b, b: a} {
		s.run("nft", fmt.Sprintf("add rule ip site out meta skgid %d ip daddr %s tcp dport 7405 ct mark set 1", firstGroup+from, host(to)))
	}
	s.discard("ct mark 1")
}

// stall stops a process for a time.
func (s *site) stall(p *testprogram.Process, d time.Duration) {
	s.must(p.Cmd.Process.Signal(syscall.SIGSTOP))
	pause(s.ctx, d)
	_ = p.Cmd.Process.Signal(syscall.SIGCONT) // the test may have ended it
}

// operate runs pushctl on the first node.
func (s *site) operate(args ...string) string {
	out, err := s.fleet[0].Command(s.ctx, s.programs, args...).Output()
	if err != nil {
		s.must(fmt.Errorf("pushctl %v: %w\n%s", args, err, out))
	}
	return strings.TrimSpace(string(out))
}

func (s *site) setKnob(name, value string) {
	for _, n := range s.fleet {
		s.setOn(n, name, value)
	}
}

// publishWith makes the back end of the small application use a new API token.
func (s *site) publishWith(name string) {
	api := pushdapi.New("http://"+host(0)+":7403", pushdapi.Options{Token: s.operate("keeper", "tokens", "add", name, "--role", "publish")})
	pause(s.ctx, time.Second) // until the nodes have it
	s.edit.Store(new(func(_ *phone, m *pushdapi.Send) {
		if strings.HasPrefix(m.User+m.Group, "chat:") {
			_, _ = api.Send(s.ctx, *m) // the clients' records show a failure
			*m = pushdapi.Send{}
		}
	}))
}

// isVictim selects the seed's share of the users.
func (s *site) isVictim(p *phone) bool { return float64(p.index*37%100) < 100*s.share }

// affect calls f for some users, at once or spread over a minute.
func (s *site) affect(selects func(*phone) bool, f func(*phone)) {
	for _, p := range s.phones {
		if selects(p) && s.has(slow) {
			time.AfterFunc(random.N(time.Minute), func() { f(p) })
		} else if selects(p) {
			f(p)
		}
	}
}

// change gives some users new habits, and reconnect also ends their connections.
func (s *site) change(selects func(*phone) bool, to func(*habits)) {
	s.affect(selects, func(p *phone) { p.set(to) })
}

func (s *site) reconnect(selects func(*phone) bool, with func(*habits)) {
	s.affect(selects, func(p *phone) {
		p.set(with)
		p.drop()
	})
}

func everyone(*phone) bool     { return true }
func inSmallApp(p *phone) bool { return p.app == "chat" }
