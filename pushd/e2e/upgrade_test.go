//go:build e2e

package e2e

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	"github.com/pushfleet/pushfleet/pushctl/swarm"
)

// builds are two programs that differ, and the path where the node finds the one
// that is installed.
type builds struct {
	t         testing.TB
	versions  [2]string
	installed string
	next      int
}

func newBuilds(t testing.TB, tags ...string) *builds {
	t.Helper()
	dir := t.TempDir()
	b := &builds{t: t, installed: filepath.Join(dir, "pushd")}
	for i := range b.versions {
		b.versions[i] = filepath.Join(dir, fmt.Sprint("build-", i))
		version := fmt.Sprintf("9.%d.0", i)
		built := testprogram.Build(t, "pushd-"+version+strings.Join(tags, "-"), "-tags", strings.Join(tags, ","),
			"-ldflags", "-w -X github.com/pushfleet/pushfleet/internal/system/build.Version="+version, "github.com/pushfleet/pushfleet/pushd")
		// A copy, because put makes hard links, which cannot cross file systems.
		if out, err := exec.Command("cp", built, b.versions[i]).CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	b.install()
	return b
}

// install puts the other build in the place of the installed one, as a package does.
func (b *builds) install() (version string) {
	b.t.Helper()
	b.put(b.versions[b.next])
	version = fmt.Sprintf("9.%d.0", b.next)
	b.next = 1 - b.next
	return version
}

func (b *builds) put(file string) {
	b.t.Helper()
	_ = os.Remove(b.installed + ".new") // which stays when a file takes its own place
	if err := os.Link(file, b.installed+".new"); err != nil {
		b.t.Fatal(err)
	}
	if err := os.Rename(b.installed+".new", b.installed); err != nil {
		b.t.Fatal(err)
	}
}

// upgrade has the node go on with what is installed.
func (p *process) upgrade() (pushdapi.UpgradeStep, error) {
	end, err := p.API.Upgrade(context.Background(), func(string) {})
	if err == nil {
		p.heir = end.PID
	}
	return end, err
}

// traffic sends to clients of all transports until it is stopped, and knows what
// must have come.
type traffic struct {
	swarm     *swarm.Swarm
	user      func(i int) string
	users     int
	stop      chan struct{}
	senders   sync.WaitGroup
	delivered atomic.Int64
	failed    atomic.Pointer[error]
}

// startTraffic opens as many clients as users, who get rate messages a second.
func startTraffic(t testing.TB, p *process, users, rate int, edit ...func(*swarm.Options)) *traffic {
	t.Helper()
	f := connect(t, p, users, edit...)
	f.begin(t, p, rate)
	return f
}

// connect opens as many clients as users.
func connect(t testing.TB, p *process, users int, edit ...func(*swarm.Options)) *traffic {
	t.Helper()
	o := swarm.Options{Target: netip.MustParseAddrPort(p.client[0]), Conns: users, Unshare: users > 5000,
		User:   func(i int) string { return fmt.Sprint("u-", i) },
		Protos: swarm.Mix[push.Proto]{{What: push.ProtoWS, Part: 0.6}, {What: push.ProtoSSE, Part: 0.2}, {What: push.ProtoStream, Part: 0.2}}}
	for _, f := range edit {
		f(&o)
	}
	s, err := swarm.New(o)
	if err != nil {
		t.Fatal(err)
	}
	s.Start(context.Background())
	t.Cleanup(func() { s.Close() })
	<-s.Ready()
	return &traffic{swarm: s, user: o.User, users: users, stop: make(chan struct{})}
}

// begin sends rate messages a second.
func (f *traffic) begin(t testing.TB, p *process, rate int) {
	n := max(4, rate/300)
	for i := range n {
		f.senders.Go(func() { f.send(p, i, time.Second*time.Duration(n)/time.Duration(rate)) }) // ended by stop
	}
	t.Cleanup(func() { f.end() })
}

// send sends a message whenever one is due; each counts when the node has answered.
func (f *traffic) send(p *process, from int, every time.Duration) {
	api := pushdapi.New(p.private, pushdapi.Options{Timeout: patience})
	defer api.Close()
	clock := swarm.NewClock()
	due := clock.Now()
	for i := from; ; i += 7919 {
		due += int64(every)
		select {
		case <-f.stop:
			return
		case <-time.After(time.Duration(due - clock.Now())):
		}
		r, err := api.Send(context.Background(), pushdapi.Send{User: f.user(i % f.users), Data: fmt.Appendf(nil, `{"t":%d}`, due)})
		if err == nil && (r.Pending > 0 || r.Delivered != 1) {
			err = fmt.Errorf("answer %+v", r)
		}
		if err != nil {
			f.failed.CompareAndSwap(nil, &err)
			return
		}
		f.delivered.Add(1)
	}
}

func (f *traffic) end() {
	select {
	case <-f.stop:
	default:
		close(f.stop)
	}
	f.senders.Wait()
}

// wantWhole stops the traffic and waits until all has come, once and in order.
func (f *traffic) wantWhole(t testing.TB) {
	t.Helper()
	f.end()
	if err := f.failed.Load(); err != nil {
		t.Errorf("a back end was refused: %v", *err)
	}
	eventually(t, "all messages arrive", func() bool { return f.swarm.Received() >= f.delivered.Load() }, func() string {
		return fmt.Sprintf("%d of %d came: %+v", f.swarm.Received(), f.delivered.Load(), f.swarm.Snapshot())
	})
	c := f.swarm.Snapshot()
	if c.Closed != 0 || c.Lost != 0 || c.Duplicates != 0 || c.OutOfOrder != 0 || c.Malformed != 0 || c.Declared != 0 || f.swarm.Received() != f.delivered.Load() {
		t.Errorf("%d delivered, clients: %+v", f.delivered.Load(), c)
	}
	if f.delivered.Load() == 0 {
		t.Error("nothing was sent")
	}
}

// secure has clients speak TLS, on the second address of a node.
func secure(p *process) func(*swarm.Options) {
	return func(o *swarm.Options) {
		o.Target, o.TLS = netip.MustParseAddrPort(p.client[1]), &tls.Config{InsecureSkipVerify: true}
		o.User = func(i int) string { return fmt.Sprint("s-", i) }
	}
}

// TestUpgradeUnderTraffic goes to and fro between two builds: no client notices, no
// message is lost, doubled or out of order, and every back end has its answer.
func TestUpgradeUnderTraffic(t *testing.T) {
	t.Parallel()
	_, pair := certificate(t, shortDir(t))
	for _, kind := range []struct {
		name  string
		flags []string
		edit  func(*process) func(*swarm.Options)
	}{
		{"shared", []string{"--loops", "2"}, nil},
		{"unshared", []string{"--loops", "2", "--unshare-files"}, nil},
		{"tls", []string{"--loops", "2", "--listen-tls", "127.0.0.1:0", "--tls-cert", pair, "--tls-key", pair}, secure},
	} {
		t.Run(kind.name, func(t *testing.T) {
			b := newBuilds(t)
			p := serving(t, launchAt(t, b.installed, kind.flags...))
			var edit []func(*swarm.Options)
			if kind.edit != nil {
				edit = append(edit, kind.edit(p))
			}
			f := startTraffic(t, p, 1000, 1000, edit...)
			for round := range 4 {
				version := b.install()
				before := f.delivered.Load()
				eventually(t, "traffic goes on", func() bool { return f.delivered.Load() > before+50 || f.failed.Load() != nil })
				end, err := p.upgrade()
				if err != nil {
					t.Fatalf("%v\n%s", err, p.text())
				}
				t.Logf("%d connections waited %.1f ms, all took %.0f ms", end.Connections, end.SilenceSeconds*1e3, end.Seconds*1e3)
				if v, err := p.API.Version(t.Context()); err != nil || v.Version != version {
					t.Fatalf("version %+v, %v, want %s", v, err, version)
				}
				if round == 0 {
					wantUpgradeInTimeline(t, p)
				}
			}
			f.wantWhole(t)
		})
	}
}

// wantUpgradeInTimeline checks that the new process continues the history of the old one.
func wantUpgradeInTimeline(t *testing.T, p *process) {
	t.Helper()
	want := regexp.MustCompile(`started 9.0.0.* upgrade from 9.0.0 started \(by user \S+\).* upgraded to 9.1.0, [\d,]+ connections kept`)
	var got string
	eventually(t, "the timeline shows the upgrade", func() bool {
		h, err := p.API.Timeline(t.Context(), time.Hour)
		got = fmt.Sprint(h.Events, err)
		return want.MatchString(got)
	}, func() string { return got })
}

// TestUpgradeKilled kills the old program, the new one or both at each step. Clients
// stay with one that lives, or are told that it is over; nothing comes twice, and
// whoever lives serves.
func TestUpgradeKilled(t *testing.T) {
	t.Parallel()
	b := newBuilds(t, "plant")
	for _, c := range []struct {
		die   string
		stay  bool // the clients
		serve bool // somebody, afterwards
	}{
		{"new-starts", true, true},
		{"new-ready", true, true},
		{"new-heard", true, true},
		{"new-took", false, true},
		{"old-starts", false, false},
		{"old-ready", false, false},
		{"old-holds", false, false},
		{"old-told", true, true},
		{"old-took", true, true},
		{"old-told,new-heard", false, false},
		{"old-told,new-took", false, false},
	} {
		t.Run(c.die, func(t *testing.T) {
			p := serving(t, launchWithEnv(t, []string{"PUSHD_PLANT_DEATH=" + c.die}, b.installed, "--loops", "2"))
			p.killed = true
			f := startTraffic(t, p, 200, 1000)
			eventually(t, "traffic flows", func() bool { return f.delivered.Load() > 50 })
			before, err := p.API.Version(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if _, err := p.upgrade(); err == nil {
				t.Error("the upgrade succeeded")
			}
			if c.serve {
				eventually(t, "the node answers", func() bool {
					v, err := p.API.Version(t.Context())
					if err == nil && v.Place.PID != before.Place.PID {
						p.heir = v.Place.PID
					}
					return err == nil
				})
			}
			if !c.stay {
				eventually(t, "clients are told", func() bool { return f.swarm.Snapshot().Closed == 200 }, func() string { return fmt.Sprintf("%+v", f.swarm.Snapshot()) })
			} else if r, err := p.API.Send(t.Context(), pushdapi.Send{User: "u-7", Data: []byte("1")}); err != nil || r.Delivered != 1 {
				t.Errorf("send: %+v, %v", r, err)
			}
			f.end()
			s := f.swarm.Snapshot()
			if s.Duplicates != 0 || s.OutOfOrder != 0 || s.Malformed != 0 || s.Lost != 0 || c.stay && s.Closed != 0 {
				t.Errorf("clients: %+v", s)
			}
		})
	}
}
