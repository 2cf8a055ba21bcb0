//go:build e2e && long

package e2e

import (
	"cmp"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/swarm"
)

// crowd is the traffic of many clients, half of them with TLS.
type crowd []*traffic

func startCrowd(t testing.TB, p *process, conns, rate int, plain bool) crowd {
	t.Helper()
	if plain {
		return crowd{startTraffic(t, p, conns, rate, func(o *swarm.Options) { o.Rate = 5000 })}
	}
	ramp := func(o *swarm.Options) { o.Rate = 4000 }
	resume := func(o *swarm.Options) { o.Query = "resume=1" }
	c := crowd{connect(t, p, conns/2, ramp), connect(t, p, conns/2, secure(p), ramp, resume)}
	c[1].fillReplay(t, p)
	for _, f := range c {
		f.begin(t, p, max(1, rate/len(c)))
	}
	return c
}

// fillReplay sends each user a few messages, so that even the first upgrade has replay buffers to copy.
func (f *traffic) fillReplay(t testing.TB, p *process) {
	t.Helper()
	clock, total := swarm.NewClock(), 4*f.users
	stream := p.API.Publish(t.Context(), false, func(pushdapi.PublishResult) {})
	for i := range total {
		if err := stream.Send(&pushdapi.Send{User: f.user(i % f.users), Data: fmt.Appendf(nil, `{"t":%d}`, clock.Now())}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := stream.Close(); err != nil {
		t.Fatal(err)
	}
	f.delivered.Add(int64(total))
	eventually(t, "the replay buffers are filled", func() bool { return f.swarm.Received() >= int64(total) })
}

func (c crowd) delivered() (n int64) {
	for _, f := range c {
		n += f.delivered.Load()
	}
	return n
}

// pass waits for n more messages.
func (c crowd) pass(t testing.TB, n int) {
	t.Helper()
	before := c.delivered()
	eventually(t, "traffic goes on", func() bool {
		return c.delivered() >= before+int64(n) || slices.ContainsFunc(c, func(f *traffic) bool { return f.failed.Load() != nil })
	})
}

// latest is how long the latest message took since the last call.
func (c crowd) latest() (all time.Duration) {
	for _, f := range c {
		all = max(all, time.Duration(f.swarm.Latency(true).Kind[0].Max()))
	}
	return all
}

// settle waits until what a busy machine has made late is through, as far as it comes
// to that, and returns how long the latest message took in a second then.
func (c crowd) settle(t testing.TB, rate int) (late time.Duration) {
	t.Helper()
	c.latest()
	for range 10 {
		c.pass(t, rate)
		if late = c.latest(); late < 100*time.Millisecond {
			break
		}
	}
	return late
}

// wantWhole stops the traffic: all of it must have come, once and in order.
func (c crowd) wantWhole(t testing.TB) {
	t.Helper()
	for _, f := range c {
		f.wantWhole(t)
	}
	t.Logf("%d messages: all came, once and in order", c.delivered())
}

// floorSeconds is how long TestUpgradeMany measures the delay without an upgrade.
const floorSeconds = 10

// TestUpgradeMany is what scripts/bench/upgrade.sh runs: it tells how long clients of a
// large node wait while it goes to and fro between two builds, and what the node holds
// then. That may not grow.
func TestUpgradeMany(t *testing.T) {
	number := func(name string) int { n, _ := strconv.Atoi(os.Getenv(name)); return n }
	conns := cmp.Or(number("UPGRADE_CONNS"), 2000)
	rate := cmp.Or(number("UPGRADE_RATE"), 200)
	times := cmp.Or(number("UPGRADE_TIMES"), 10)
	every, _ := time.ParseDuration(os.Getenv("UPGRADE_EVERY"))
	tick := time.NewTicker(max(every, time.Millisecond))
	defer tick.Stop()
	_, pair := certificate(t, shortDir(t))
	b := newBuilds(t)
	p := serving(t, launchAt(t, b.installed, append(strings.Fields(os.Getenv("UPGRADE_FLAGS")),
		"--listen-tls", "127.0.0.1:0", "--tls-cert", pair, "--tls-key", pair)...))
	c := startCrowd(t, p, conns, rate, os.Getenv("UPGRADE_TLS") == "off")
	tidy := func() {}
	if os.Getenv("UPGRADE_GC") == "between" { // a collection of the clients' heap delays messages by itself
		defer debug.SetGCPercent(debug.SetGCPercent(-1))
		tidy = runtime.GC
	}
	tidy()
	c.settle(t, rate)
	for range floorSeconds {
		c.pass(t, rate)
	}
	fmt.Printf("without an upgrade: worst delay %.1f ms in %d s\n", c.latest().Seconds()*1e3, floorSeconds)
	var first, last figures
	for i := range times {
		<-tick.C
		b.install()
		tidy()
		calm := c.settle(t, rate)
		old, err := p.API.Version(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		begin := time.Now()
		end, err := p.upgrade()
		if err != nil {
			t.Fatalf("%v\n%s", err, p.text())
		}
		eventually(t, "the old process ends", func() bool { return exited(old.Place.PID) })
		gone := time.Since(begin)
		c.pass(t, rate)
		late := c.latest()
		last = holds(t, p)
		if i == min(1, times-1) { // the first process was no successor
			first = last
		}
		fmt.Printf("%d connections: pause %.1f ms, switch after %.1f s, old process gone after %.1f s; worst delay %.1f ms, in the second before %.1f ms; %+v\n",
			end.Connections, end.SilenceSeconds*1e3, end.Seconds, gone.Seconds(), late.Seconds()*1e3, calm.Seconds()*1e3, last)
	}
	c.wantWhole(t)
	if !last.within(first) {
		t.Errorf("the node has grown: %+v, then %+v", first, last)
	}
}
