//go:build e2e

package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

// balancedFleet is three nodes with a store behind a round-robin balancer.
type balancedFleet struct {
	t     *testing.T
	front string // the address of the balancer
	flags [3][]string

	nodes []*process

	mu      sync.Mutex
	online  map[string]onlineEvent // the newest of each user
	offline map[string]int         // the number of offline events
	acks    map[string]int
}

type onlineEvent struct {
	Type, User string
	Order      uint64
}

const balancedSecret = "a secret for the clients behind a balancer"

// balancer returns the command of a balancer that listens at front.
type balancer func(t *testing.T, dir, front string, nodes []*process) *exec.Cmd

// roundRobinHAProxy has the options of docs/guides/load.md.
func roundRobinHAProxy(t *testing.T, dir, front string, nodes []*process) *exec.Cmd {
	servers := ""
	for i, n := range nodes {
		_, health, _ := net.SplitHostPort(n.private)
		servers += fmt.Sprintf("server gw-%d %s check port %s\n", i, n.client[0], health)
	}
	return exec.Command(tool(t, "haproxy"), "-db", "-f", writeConfig(t, dir, "haproxy.cfg", `
listen push
mode http
bind %s
timeout connect 5s
timeout client 90s
timeout server 90s
balance roundrobin
option httpchk GET /readyz
option redispatch 1
option abortonclose
%s`, front, servers))
}

// roundRobinNginx has no health checks, which the free edition lacks.
func roundRobinNginx(t *testing.T, dir, front string, nodes []*process) *exec.Cmd {
	return exec.Command(unpacked(t, "servers/usr/sbin/nginx"), "-p", dir, "-e", "stderr", "-c", writeConfig(t, dir, "nginx.conf", `
daemon off; master_process off; pid pid; events {}
http {
	access_log off;
	client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
	upstream push { server %s; server %s; server %s; }
	server {
		listen %s;
		location / {
			proxy_pass http://push;
			proxy_http_version 1.1;
			proxy_set_header Upgrade $http_upgrade;
			proxy_set_header Connection upgrade;
		}
	}
}`, nodes[0].client[0], nodes[1].client[0], nodes[2].client[0], front))
}

func startBalancedFleet(t *testing.T, command balancer) *balancedFleet {
	f := &balancedFleet{t: t, online: map[string]onlineEvent{}, offline: map[string]int{}, acks: map[string]int{}}
	hooks := httptest.NewServer(http.HandlerFunc(f.webhook))
	t.Cleanup(hooks.Close)
	dir := shortDir(t)
	// Addresses of their own keep other tests from taking the ports of a node while it restarts.
	network := fmt.Sprintf("127.%d.%d.", 64+rand.IntN(128), rand.IntN(256))
	common := append(pusherApps(t, ""), "--keeper", testkeeper.Start(t, 1, nil).Addresses()[0], "--inbox", "3", "--loops", "2", "--knob", "drain.window=5s",
		"--auth", "jwt", "--auth-jwt-hs256-secret-file", writeConfig(t, dir, "secret", balancedSecret), "--cors-allow-origins", "*", "--knob", "groups.public="+subscribedGroup,
		"--events-fleet", "--events-url", hooks.URL, "--events-secret-file", writeConfig(t, dir, "hook", "whsec_%s", strings.Repeat("abcd", 10)))
	for i := range f.flags {
		host := fmt.Sprint(network, i+1)
		f.flags[i] = slices.Concat(common, []string{"--node-name", fmt.Sprint("gw-", i), "--state-dir", shortDir(t),
			"--listen", host + ":17400", "--private", host + ":17401", "--fleet", host + ":17405"})
		f.nodes = append(f.nodes, nil)
		f.start(i)
	}
	f.awaitHealth()
	front := network + "9:17400"
	p := testprogram.Run(t, command(t, dir, front, f.nodes))
	f.front = front
	eventually(t, "the balancer forwards", func() bool { return statusOf("http://"+front+"/connect") == http.StatusUnauthorized }, p.Log.String)
	return f
}

func (f *balancedFleet) start(i int) {
	p := startPushd(f.t, f.flags[i]...)
	p.client = p.client[1:] // the first has a new port at each start
	f.nodes[i] = p
}

func statusOf(url string) int {
	r, err := http.Get(url)
	if err != nil {
		return 0
	}
	r.Body.Close()
	return r.StatusCode
}

func (f *balancedFleet) awaitHealth() {
	testwait.For(patience).Every(200*time.Millisecond).Until(f.t, "the nodes are linked, and store messages", func() bool {
		return allAnswer(f.t, f.nodes) && !slices.ContainsFunc(f.nodes, func(n *process) bool {
			r, err := n.API.Send(f.t.Context(), pushdapi.Send{User: "nobody", Class: "stored", Data: []byte("0")})
			return err != nil || r.Stored == 0
		})
	})
}

func (f *balancedFleet) webhook(_ http.ResponseWriter, r *http.Request) {
	var body struct {
		Data struct{ Events []onlineEvent }
	}
	if json.NewDecoder(r.Body).Decode(&body) != nil {
		return // the node was killed
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, e := range body.Data.Events {
		if strings.HasPrefix(e.Type, "fleet.user.") && e.Order > f.online[e.User].Order {
			f.online[e.User] = e
		}
		switch e.Type {
		case "fleet.user.offline":
			f.offline[e.User]++
		case "ack":
			f.acks[e.User]++
		}
	}
}

func (f *balancedFleet) upgrade(i int) {
	if _, err := f.nodes[i].upgrade(); err != nil {
		f.t.Fatal(err)
	}
}

func (f *balancedFleet) drain(i int) {
	api := f.nodes[i].API
	if _, err := api.Drain(f.t.Context(), pushdapi.DrainOrder{}); err != nil {
		f.t.Fatal(err)
	}
	testwait.For(patience).Every(200*time.Millisecond).Until(f.t, "the first clients have had to leave", func() bool {
		d, err := api.Draining(f.t.Context())
		return err == nil && d.Seconds > 7
	})
	if _, err := api.Undrain(f.t.Context()); err != nil {
		f.t.Fatal(err)
	}
}

func (f *balancedFleet) terminate(i int) {
	f.nodes[i].stop()
	f.start(i)
}

func (f *balancedFleet) kill(i int) {
	p := f.nodes[i]
	if err := syscall.Kill(cmp.Or(p.heir, p.Cmd.Process.Pid), syscall.SIGKILL); err != nil {
		f.t.Fatal(err)
	}
	p.exit()
	eventually(f.t, "another node notices the crash", func() bool {
		s, err := f.nodes[(i+1)%3].API.Stats(f.t.Context())
		return err == nil && (len(s.Links) < 2 || slices.ContainsFunc(s.Links, func(l pushdapi.Link) bool { return l.Silent }))
	})
	f.start(i)
}
