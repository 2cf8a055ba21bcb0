//go:build e2e

package e2e

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/keeper/nodes"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// startOnOneHost runs nodes on one host, whose loopback device then carries only the traffic between
// them. The first node has the store. With apart, the last node has a host of its own, named like the node.
// Nodes start a few at a time: each pair shakes hands twice, and one machine does that for all of them.
func startOnOneHost(b *testing.B, size int, apart bool) *fleet {
	const together = 10
	f, home := &fleet{t: b, lan: testlan.New(b)}, testlan.ShortDir(b)
	timing, command := nodes.DefaultTiming(), []string{testlan.Program("pushd")}
	crowded := size > 24
	if crowded { // a node may wait longer than a lease for its turn at a processor
		timing.Beat, timing.Lease, timing.Renew, timing.Write = 20*time.Second, 5*time.Minute, time.Minute, time.Minute
		// One thread and coarse timers spare the host most of the context switches of the idle nodes.
		command = slices.Insert(command, 0, "sh", "-c", `echo 5000000 >/proc/self/timerslack_ns && GOMAXPROCS=1 exec "$@"`, "sh")
	}
	keepers, ca := startKeeper(b, home, timing)
	keeper := keepers.Configs[0].API[0]
	on, host, bearer, key := "all", f.lan.Host("all"), filepath.Join(home, "bearer"), filepath.Join(home, "key")
	if err := errors.Join(os.WriteFile(bearer, []byte(secret), 0o600), os.WriteFile(key, []byte(tokenKey), 0o600)); err != nil {
		b.Fatal(err)
	}
	for i := range size {
		id := fmt.Sprintf("n%03d", i)
		if apart && i == size-1 {
			on, host = id, f.lan.Host(id)
		}
		n := &node{t: b, id: id, addr: net.JoinHostPort(host, strconv.Itoa(10000+i))}
		n.socket = filepath.Join(home, n.id+".sock")
		n.args = []string{"--node-name", n.id, "--listen", n.addr, "--private", "127.0.0.1:0", "--fleet", net.JoinHostPort(host, strconv.Itoa(11000+i)),
			"--admin-socket", n.socket, "--state-dir", filepath.Join(home, n.id), "--keeper", keeper, "--keeper-ca", ca, "--keeper-token-file", bearer, "--loops", "1",
			"--auth", "jwt", "--auth-jwt-hs256-secret-file", key,
			"--knob", "recorder.trigger_sched=0"} // so many starts on one machine would make every node record in detail
		if crowded { // these nodes must take turns at two processors
			n.args = append(n.args, "--knob", "recorder.before=0s", "--knob", "link.silence_max=1m")
		}
		n.args = append(n.args, strings.Fields(os.Getenv("E2E_FLAGS"))...)
		if i == 0 {
			n.args = append(n.args, "--inbox", "1")
		}
		n.api, n.proc = pushdapi.New(n.socket, pushdapi.Options{Timeout: testlan.Patience}), testlan.Launch(b, on, slices.Concat(command, n.args)...)
		b.Cleanup(n.end)
		if f.nodes = append(f.nodes, n); len(f.nodes)%together == 0 || len(f.nodes) == size {
			f.settled(f.nodes[i/together*together:])
		}
	}
	f.settled(f.nodes)
	<-time.After(3 * time.Second)
	return f
}

// settled waits until some nodes have links to all others, and own their share of the partitions.
func (f *fleet) settled(some []*node) {
	for _, n := range some {
		testlan.Within(f.t, 5*time.Minute, n.id+" has settled", func() bool {
			<-time.After(time.Duration(len(f.nodes)) * time.Millisecond) // a large fleet needs the processors
			s := n.stats()
			return s != nil && s.State == "serving" && len(s.Links) == len(f.nodes)-1 && !slices.ContainsFunc(s.Links, func(l pushdapi.Link) bool { return l.Silent }) &&
				(s.Partitions == nil || s.Partitions.Flooded+s.Partitions.Standby == 0)
		})
	}
}

// traffic returns the bytes and packets between the nodes so far.
func (f *fleet) traffic() (bytes, packets float64) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/dev", f.nodes[0].proc.PID()))
	_, line, _ := strings.Cut(string(text), " lo:")
	if _, bad := fmt.Sscan(line, &bytes, &packets); err != nil || bad != nil {
		f.t.Fatal(err, bad)
	}
	return bytes, packets
}

// stream is a client that has read its hello.
type stream struct {
	io.Closer
	lines *bufio.Scanner
	pos   string
}

func (n *node) connect(user int, last string) *stream {
	token, _ := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"sub": userName(user), "iat": time.Now().Unix(), "exp": time.Now().Add(24 * time.Hour).Unix()}).SignedString([]byte(tokenKey))
	resp, err := (&http.Client{Transport: &http.Transport{}}).Get("http://" + n.addr + "/connect?resume=1&token=" + token + "&last=" + last)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { resp.Body.Close() })
	s := &stream{Closer: resp.Body, lines: bufio.NewScanner(resp.Body)}
	s.next(n.t, "hello")
	return s
}

func (s *stream) next(t testing.TB, want string) {
	var frame struct{ Type, Pos string }
	read := s.lines.Scan()
	for read && want != "ping" && s.lines.Text() == `{"type":"ping"}` { // a heartbeat
		read = s.lines.Scan()
	}
	if !read || json.Unmarshal(s.lines.Bytes(), &frame) != nil || frame.Type != want {
		t.Fatalf("frame %s, want the type %q", s.lines.Text(), want)
	}
	s.pos = frame.Pos
}

// BenchmarkScale reports the traffic between nodes per operation, without the idle traffic, and the
// cost of an idle node. Operations are 25 ms apart, so that they do not share frames or acknowledgements.
// E2E_NODES adds a fleet size, and E2E_FLAGS adds flags to every node. Above 24 nodes, the settings are not the defaults.
func BenchmarkScale(b *testing.B) {
	sizes := []int{6, 24}
	if more, err := strconv.Atoi(os.Getenv("E2E_NODES")); err == nil {
		sizes = append(sizes, more)
	}
	for _, size := range sizes {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			const times, idleFor = 200, 15 * time.Second
			began := time.Now()
			f := startOnOneHost(b, size, false)
			b.ReportMetric(time.Since(began).Seconds(), "start-s")
			used := f.cpu()
			bytes, packets := f.traffic()
			<-time.After(idleFor)
			idleBytes, idlePackets := f.traffic()
			idleBytes, idlePackets = (idleBytes-bytes)/idleFor.Seconds(), (idlePackets-packets)/idleFor.Seconds()
			b.ReportMetric((f.cpu()-used)/1e4/idleFor.Seconds()/float64(size), "idle-cpu-%/node")
			b.ReportMetric(float64(f.nodes[size-1].stats().Memory.RSSBytes)/1e6, "idle-rss-MB")
			b.ReportMetric(idleBytes/float64(size), "idle-B/s/node")
			began = time.Now()
			if r := f.status(); r.Nodes != size || len(r.Unseen) > 0 {
				b.Fatalf("%+v", r)
			}
			b.ReportMetric(time.Since(began).Seconds(), "status-s")
			measure := func(name string, do func(i int, at *node)) {
				begin := time.Now()
				bytes, packets := f.traffic()
				for i := range times {
					do(i, f.nodes[rand.IntN(size)])
					<-time.After(25 * time.Millisecond)
				}
				bytesNow, packetsNow := f.traffic()
				took := time.Since(begin).Seconds()
				b.ReportMetric((bytesNow-bytes-idleBytes*took)/times, name+"-B")
				b.ReportMetric((packetsNow-packets-idlePackets*took)/times, name+"-packets")
			}
			send := func(at *node, m pushdapi.Send, want func(pushdapi.Result) bool) {
				m.Data = fmt.Appendf(nil, `"%198d"`, 0)
				if r, err := at.api.Send(b.Context(), m); err != nil || !want(*r) {
					b.Fatalf("%+v, %v", r, err)
				}
			}
			clients := make([]*stream, times)
			measure("login", func(i int, _ *node) { clients[i] = f.nodes[i%size].connect(i, "") })
			measure("first", func(i int, at *node) {
				send(at, pushdapi.Send{User: userName(i)}, func(r pushdapi.Result) bool { return r.Delivered == 1 })
				clients[i].next(b, "")
			})
			measure("absent", func(i int, at *node) {
				send(at, pushdapi.Send{User: userName(times + i)}, func(r pushdapi.Result) bool { return r.Absent == 1 })
			})
			measure("stored", func(i int, at *node) {
				send(at, pushdapi.Send{User: userName(i), Class: "stored"}, func(r pushdapi.Result) bool { return r.Stored == 1 })
				clients[i].next(b, "")
			})
			measure("follow", func(i int, at *node) {
				if _, err := at.api.Follow(b.Context(), userName(times+i), groupName(i)); err != nil {
					b.Fatal(err)
				}
			})
			measure("resume", func(i int, _ *node) {
				clients[i].Close()
				f.nodes[(i+1)%size].connect(i, clients[i].pos).next(b, "ping")
			})
			const groups, members = 48, 3 // the members of a group are on different nodes
			for i := range groups * members {
				if _, err := f.nodes[0].api.AddMember(b.Context(), groupName(times+i/members), userName(i)); err != nil {
					b.Fatal(err)
				}
			}
			measure("group", func(i int, at *node) {
				send(at, pushdapi.Send{Group: groupName(times + i%groups)}, func(r pushdapi.Result) bool { return r.Delivered == members })
			})
			b.ReportMetric(0, "ns/op")
		})
	}
}

// BenchmarkFailedNode reports the p99 of logins and sends for the names that a failed node does not
// own, with ten nodes. A limping node runs for 50 ms in every half second. It also reports the time
// until the failed node's own names work again.
func BenchmarkFailedNode(b *testing.B) {
	f := startOnOneHost(b, 10, true)
	failed, others := f.nodes[9], f.nodes[:9]
	var names []string
	for _, n := range f.nodes {
		names = append(names, n.id)
	}
	table, user := partition.Assign(names), 0
	measure := func(name string) {
		var logins, sends []time.Duration
		for end := time.Now().Add(6 * time.Second); time.Now().Before(end); <-time.After(5 * time.Millisecond) {
			if user++; table[partition.NameOf(false, []byte(userName(user))).Partition()] == 9 {
				continue
			}
			begin := time.Now()
			c := others[rand.IntN(9)].connect(user, "")
			logins, begin = append(logins, time.Since(begin)), time.Now()
			r, err := others[rand.IntN(9)].api.Send(b.Context(), pushdapi.Send{User: userName(user), Data: []byte("1")})
			if sends = append(sends, time.Since(begin)); err != nil || r.Delivered != 1 || len(r.Dropped) > 0 {
				b.Fatalf("%s: %+v, %v", name, r, err)
			}
			c.Close()
		}
		for what, took := range map[string][]time.Duration{"login": logins, "send": sends} {
			slices.Sort(took)
			b.ReportMetric(took[len(took)*99/100].Seconds()*1e3, name+"-"+what+"-p99-ms")
		}
	}
	measure("normal")
	limping, recovered := time.After(6*time.Second), make(chan struct{})
	go func() { // ends with limping
		defer close(recovered)
		for b.Context().Err() == nil {
			failed.proc.Pause()
			<-time.After(450 * time.Millisecond)
			failed.proc.Resume()
			select {
			case <-limping:
				return
			case <-time.After(50 * time.Millisecond):
			}
		}
	}()
	measure("limping")
	<-recovered
	fail := func(name string, begin, end func()) {
		for table[partition.NameOf(false, []byte(userName(user))).Partition()] != 9 {
			user++
		}
		f.settled(f.nodes)
		owned, took := pushdapi.Send{User: userName(user), Data: []byte("1")}, make(chan time.Duration, 1)
		defer others[0].connect(user, "").Close()
		begin()
		go func() { // ends when the name has a new owner
			began := time.Now()
			for b.Context().Err() == nil {
				if r, err := others[1].api.Send(b.Context(), owned); err == nil && r.Delivered == 1 {
					break
				}
			}
			took <- time.Since(began)
		}()
		measure(name)
		b.ReportMetric((<-took).Seconds(), name+"-takeover-s")
		end()
	}
	fail("stopped", failed.proc.Pause, failed.proc.Resume)
	fail("cut-off", func() { f.lan.Unplug(failed.id) }, func() { f.lan.Plug(failed.id) })
	b.ReportMetric(0, "ns/op")
}
