//go:build e2e

package e2e

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/pushctl/swarm"
)

// cpu is what all nodes have used, in µs.
func (f *fleet) cpu() (sum float64) {
	for _, n := range f.nodes {
		p := n.stats().Process
		sum += (p.CPUUserSeconds + p.CPUSystemSeconds) * 1e6
	}
	return sum
}

// measure reports pace and cost of so many things.
func (f *fleet) measure(b *testing.B, things int, unit string, do func()) {
	used, begin := f.cpu(), time.Now()
	do()
	b.ReportMetric(time.Since(begin).Seconds(), "s")
	b.ReportMetric(float64(things)/time.Since(begin).Seconds(), unit+"s/s")
	b.ReportMetric((f.cpu()-used)/float64(things), "cpu-µs/"+unit)
	b.ReportMetric(0, "ns/op")
}

// pour publishes messages of 200 B to users in turn, by one stream.
func (f *fleet) pour(b *testing.B, class string, messages, users int) pushdapi.Result {
	w := f.nodes[0].api.Publish(b.Context(), false, nil)
	for i := range messages {
		_ = w.Send(&pushdapi.Send{User: userName(i % users), Class: class, Data: fmt.Appendf(nil, `"%198d"`, i)}) // Close tells
	}
	r, err := w.Close()
	if err != nil {
		b.Fatal(err)
	}
	return r.Result
}

// herd is clients that only count, spread over the nodes.
type herd struct {
	swarms    []*swarm.Swarm
	tokens    []string
	advice    []atomic.Int64  // ms
	newest    [3]atomic.Int64 // data of the first ones' last message, if that is a number
	open, got atomic.Int64
}

func newHerd(b *testing.B, f *fleet, n int) *herd {
	h, source := &herd{advice: make([]atomic.Int64, n)}, f.lan.More(min(50, 1+n/10_000))
	for i := range n {
		token, _ := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"sub": userName(i), "iat": time.Now().Unix(), "exp": time.Now().Add(24 * time.Hour).Unix()}).SignedString(f.key)
		h.tokens = append(h.tokens, token)
	}
	again := func(i int) {
		time.AfterFunc(time.Duration(cmp.Or(h.advice[i].Swap(0), rand.Int64N(1000)))*time.Millisecond, func() { h.dial(i) })
	}
	for k, x := range f.nodes {
		failed := func(conn int, _ string) { again(conn*len(f.nodes) + k) }
		s, err := swarm.New(swarm.Options{Target: netip.MustParseAddrPort(x.addr), Conns: 1 + n/len(f.nodes), Manual: true, Source: source, Unshare: true, HandshakesMax: n,
			Hooks: swarm.Hooks{Open: func(int) { h.open.Add(1) }, Closed: failed, Failed: failed, Message: func(conn int, text []byte) { h.message(conn*len(f.nodes)+k, text) }}})
		if err != nil {
			b.Fatal(err)
		}
		s.Start(context.Background())
		b.Cleanup(func() { _ = s.Close() })
		h.swarms = append(h.swarms, s)
	}
	return h
}

func (h *herd) message(i int, text []byte) {
	var hello struct {
		RetryMS int64 `json:"retry_ms"`
	}
	if bytes.HasPrefix(text, []byte(`{"seq"`)) {
		h.got.Add(1)
		if i < len(h.newest) {
			var m struct{ Data int64 }
			_ = json.Unmarshal(text, &m)
			h.newest[i].Store(m.Data)
		}
	} else if json.Unmarshal(text, &hello) == nil {
		h.advice[i].Store(hello.RetryMS)
	}
}

func (h *herd) dial(i int) {
	_ = h.swarms[i%len(h.swarms)].Dial(i/len(h.swarms), swarm.Request{Token: h.tokens[i], Proto: push.ProtoWS}) // or it is closed
}

// come connects all, a thousand at a time.
func (h *herd) come(b *testing.B) {
	for i := range h.tokens {
		reaches(b, &h.open, i-1000)
		h.dial(i)
	}
	reaches(b, &h.open, len(h.tokens))
}

func reaches(b *testing.B, count *atomic.Int64, want int) {
	for end := time.Now().Add(3 * time.Minute); count.Load() < int64(want); <-time.After(100 * time.Microsecond) {
		if time.Now().After(end) {
			b.Fatalf("%d of %d", count.Load(), want)
		}
	}
}

// BenchmarkWhoHas sends to users whom nobody has, so that all nodes are asked for each.
func BenchmarkWhoHas(b *testing.B) {
	for _, nodes := range []int{3, 10} {
		b.Run(fmt.Sprint(nodes), func(b *testing.B) {
			const users = 200_000
			f := startFleet(b, nodes, "--knob", "publish.wait=30s")
			testlan.Eventually(b, "all are linked", func() bool { return len(f.nodes[0].stats().Links) == nodes-1 && f.pour(b, "", 1, 1).Absent == 1 })
			f.measure(b, users, "user", func() {
				if r := f.pour(b, "", users, users); r.Absent != users {
					b.Errorf("%+v", r)
				}
			})
		})
	}
}

// BenchmarkStored stores 5 messages for each of 10,000 users, who then come at once.
func BenchmarkStored(b *testing.B) {
	for _, nodes := range []int{1, 3} {
		b.Run(fmt.Sprint(nodes), func(b *testing.B) {
			const users, messages = 10_000, 50_000
			f := startFleet(b, nodes, "--inbox", fmt.Sprint(nodes), "--knob", "inbox.bytes_max=128MB")
			h := newHerd(b, f, users)
			f.measure(b, messages, "message", func() {
				if r := f.pour(b, "stored", messages, users); r.Stored != messages {
					b.Errorf("%+v", r)
				}
			})
			f.measure(b, users, "user", func() { h.come(b); reaches(b, &h.got, messages) })
		})
	}
}

// BenchmarkFailover takes each of three stores away, twice, while stored messages go to clients
// of the two others. It reports how long the first one after that took, by repeated calls, until it
// was stored and until both had it.
func BenchmarkFailover(b *testing.B) {
	for _, evil := range []string{"restart", "kill", "unplug"} {
		b.Run(evil, func(b *testing.B) {
			f := startFleet(b, 3, "--inbox", "3", "--knob", "inbox.bytes_max=32MB")
			h := newHerd(b, f, 3)
			h.come(b)
			took := map[string][]float64{}
			for round := range 6 {
				undo := f.mishaps()[evil](f.nodes[round%3])
				begin := time.Now()
				for _, i := range []int{(round + 1) % 3, (round + 2) % 3} {
					testlan.Eventually(b, "it is stored", func() bool {
						ctx, cancel := context.WithTimeout(b.Context(), time.Second/2)
						defer cancel()
						r, err := f.nodes[i].api.Send(ctx, pushdapi.Send{User: userName(i), ID: fmt.Sprint(round), Class: "stored", Data: fmt.Append(nil, round+1)})
						return err == nil && r.Seq > 0
					})
				}
				took["stored"] = append(took["stored"], time.Since(begin).Seconds())
				reaches(b, &h.newest[(round+1)%3], round+1)
				reaches(b, &h.newest[(round+2)%3], round+1)
				took["had"] = append(took["had"], time.Since(begin).Seconds())
				undo()
				f.healthy()
				<-time.After(5 * time.Second) // for its copies to catch up
			}
			for what, s := range took {
				b.Logf("%s after %.1f s", what, s)
				b.ReportMetric(slices.Max(s), what+"-max-s")
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}

// BenchmarkBroadcast sends 10 messages to 30,000 on three nodes, each when all have the last.
func BenchmarkBroadcast(b *testing.B) {
	const clients, times = 30_000, 10
	f := startFleet(b, 3)
	h := newHerd(b, f, clients)
	h.come(b)
	f.measure(b, clients*times, "frame", func() {
		for i := range times {
			if _, err := f.nodes[0].api.Broadcast(b.Context(), pushdapi.Send{Data: fmt.Appendf(nil, `"%198d"`, i)}); err != nil {
				b.Fatal(err)
			}
			reaches(b, &h.got, (i+1)*clients)
		}
	})
}

// BenchmarkHello connects one client after the other, each when the last has been answered.
func BenchmarkHello(b *testing.B) {
	for _, nodes := range []int{1, 3} {
		b.Run(fmt.Sprint(nodes), func(b *testing.B) {
			f := startFleet(b, nodes)
			h := newHerd(b, f, 2000)
			f.measure(b, len(h.tokens), "client", func() {
				for _, token := range h.tokens {
					resp, err := (&http.Client{Transport: &http.Transport{}}).Get("http://" + f.nodes[0].addr + "/connect?token=" + token)
					if err != nil {
						b.Fatal(err)
					}
					resp.Body.Close()
				}
			})
		})
	}
}

// BenchmarkFollowers has 10,000 users, or E2E_CLIENTS, follow a group. A message is stored for it while
// they are away; they come to three nodes and get it, and then three more, each when all have the last.
func BenchmarkFollowers(b *testing.B) {
	users := crowdSize(b, 10_000)
	f := startFleetOn(b, 3, func(n *node) {
		if n.id == "n1" {
			n.args = append(n.args, "--inbox", "1")
		}
	}, slices.Concat(roomFor(users/3+users/30), beats(10*time.Minute), []string{"--knob", "inbox.bytes_max=1GB"})...)
	step := func(unit string, times int, do func()) {
		used, begin := f.cpu(), time.Now()
		do()
		b.ReportMetric(time.Since(begin).Seconds()/float64(times), unit+"-s")
		b.ReportMetric((f.cpu()-used)/float64(users*times), unit+"-cpu-µs/user")
	}
	send := func() {
		if r, err := f.nodes[0].api.Broadcast(b.Context(), pushdapi.Send{Group: "star", Class: "stored", Data: fmt.Appendf(nil, `"%198d"`, 0)}); err != nil || r.Stored != 1 {
			b.Fatal(r, err)
		}
	}
	step("follow", 1, func() {
		var all sync.WaitGroup
		for k := range 32 {
			all.Go(func() {
				api := pushdapi.New(f.nodes[0].socket, pushdapi.Options{Timeout: testlan.Patience})
				defer api.Close()
				for i := k; i < users && !b.Failed(); i += 32 {
					if _, err := api.Follow(b.Context(), userName(i), "star"); err != nil {
						b.Error(i, err)
					}
				}
			})
		}
		all.Wait()
	})
	send()
	h := newHerd(b, f, users)
	step("come", 1, func() { h.come(b); reaches(b, &h.got, users) })
	step("message", 3, func() {
		for i := range 3 {
			send()
			reaches(b, &h.got, (i+2)*users)
		}
	})
	if h.got.Load() != int64(4*users) || h.open.Load() != int64(users) {
		b.Errorf("%d messages on %d connections", h.got.Load(), h.open.Load())
	}
	b.ReportMetric(0, "ns/op")
}

// BenchmarkStorm cuts 20,000 clients off a node that takes 2,000 a second, while 200 stay and are sent to.
func BenchmarkStorm(b *testing.B) {
	for _, spread := range []string{"0s", "11s"} {
		b.Run("spread="+spread, func(b *testing.B) {
			const cut, stay = 20_000, 200
			f := startFleet(b, 1, append(roomFor(cut), "--knob", "accept.rate_max=2000", "--knob", "reconnect.spread="+spread)...)
			h := newHerd(b, f, cut+stay)
			h.come(b)
			begin := time.Now()
			for i := range cut {
				_ = h.swarms[0].Hang(stay+i, true) // the node closes first: ports of this host stay free
			}
			testlan.Eventually(b, "all are cut", func() bool { return h.swarms[0].Snapshot().Closed >= cut })
			var took []time.Duration
			last, peak := f.nodes[0].stats(), 0.0
			for ; h.open.Load() < 2*cut+stay && time.Since(begin) < 3*time.Minute; <-time.After(2 * time.Millisecond) {
				sent := time.Now()
				if r, err := f.nodes[0].api.Send(b.Context(), pushdapi.Send{User: userName(len(took) % stay), Data: []byte("1")}); err != nil || r.Delivered != 1 {
					b.Fatalf("one who stayed: %+v, %v", r, err)
				}
				reaches(b, &h.got, len(took)+1)
				if took = append(took, time.Since(sent)); time.Since(last.At) >= time.Second {
					now := f.nodes[0].stats()
					last, peak = now, max(peak, float64(now.Totals.Accepted-last.Totals.Accepted)/now.At.Sub(last.At).Seconds())
				}
			}
			slices.Sort(took)
			for unit, v := range map[string]float64{"ns/op": 0, "s": time.Since(begin).Seconds(), "peak-accepts/s": peak, "listen-drops": float64(last.Process.ListenOverflows),
				"others-p99-ms": took[len(took)*99/100].Seconds() * 1e3, "others-max-ms": took[len(took)-1].Seconds() * 1e3} {
				b.ReportMetric(v, unit)
			}
		})
	}
}
