package selfprobe

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func checkerOf(node string, addr netip.AddrPort, expect func(netip.AddrPort, string)) *Checker {
	c := NewChecker(CheckerConfig{Node: node, Interval: func() time.Duration { return time.Hour }, Expect: expect,
		Stats: func() *pushdapi.Stats {
			return &pushdapi.Stats{At: time.Now(), Problems: []pushdapi.Problem{{Code: "descriptors_low"}}}
		},
		Paths:     Paths{Subscribe: func(context.Context, string, bool) bool { return true }, API: func() (none netip.AddrPort) { return none }},
		Listeners: func() []Listener { return []Listener{{Addr: addr}} }})
	c.timeout = time.Minute
	return c
}

func TestCheckResults(t *testing.T) {
	var expected sync.Map
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		message, _ := expected.LoadAndDelete(r.RemoteAddr)
		fmt.Fprint(w, message)
	}))
	defer server.Close()
	works := true
	b := checkerOf("b", netip.MustParseAddrPort(server.Listener.Addr().String()), func(from netip.AddrPort, message string) {
		if works {
			expected.Store(from.String(), message)
		}
	})
	target, _ := b.self()
	f := func(by string, target Target, want string) {
		t.Helper()
		for range 4 {
			checkerOf(by, netip.AddrPort{}, nil).check(t.Context(), target)
		}
		got := ""
		for _, r := range b.Results() {
			got += fmt.Sprintf("%s %v %d;", r.By, !r.Verified.IsZero(), r.Failures)
		}
		if got != want {
			t.Errorf("results %q, want %q", got, want)
		}
	}
	f("a", Target{Host: target.Host, Ask: func(context.Context, string) []byte { return nil }}, "") // an earlier release
	f("a", Target{Host: "another-host.invalid", Ask: target.Ask}, "")                               // its loopback address is not dialed
	f("a", target, "a true 0;")
	f("b", target, "a true 0;") // no need to check itself
	works = false
	b.Pause(true)
	f("a", target, "")
	b.Pause(false)
	f("a", target, "a true 4;")
	f("c", target, "c false 3;") // it gives up on a port that was never open
	works = true
	f("b", target, "c false 3;b true 0;")
}

func FuzzAnswer(f *testing.F) {
	f.Add(`{"Step":"report","By":"a","Addr":"127.0.0.1:1","Text":"x"}`)
	c := checkerOf("b", netip.MustParseAddrPort("127.0.0.1:1"), func(netip.AddrPort, string) {})
	f.Fuzz(func(t *testing.T, text string) {
		if c.Answer(t.Context(), Question+text) == nil || len(c.results) > 2 {
			t.Errorf("no answer, or too many results: %v", c.results)
		}
	})
}

func TestProblemsOfTheNeighborExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := checkerOf("a", netip.AddrPort{}, nil)
		b, _ := checkerOf("b", netip.AddrPort{}, nil).self()
		a.askForProblems(t.Context(), b)
		if n := a.Neighbor(); n == nil || n.Node != "b" {
			t.Errorf("got %+v", n)
		}
		time.Sleep(3 * time.Hour)
		if n := a.Neighbor(); n != nil {
			t.Errorf("got the old report %+v", n)
		}
	})
}

func TestOwnerThatConfirmsNothingIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := checkerOf("a", netip.AddrPort{}, nil)
		f := func(confirms bool, want string) {
			t.Helper()
			c.c.CheckOwner = func(string) bool { return confirms }
			c.checkOwner(t.Context(), Target{Node: "b"})
			if got := c.SilentOwner(); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		f(true, "")
		f(false, "")
		f(false, "")
		f(false, "b")
		f(true, "")
	})
}

func TestClosedReplicaPortIsNamed(t *testing.T) {
	open, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close()
	c := checkerOf("a", netip.AddrPort{}, nil)
	c.timeout = time.Minute
	c.c.Replicas = func() map[string]string { return map[string]string{"b": open.Addr().String(), "c": "127.0.0.1:0"} }
	c.checkReplicas(t.Context(), Target{})
	if got := c.UnreachableReplicas(); len(got) != 1 || !strings.HasPrefix(got[0], "c (") {
		t.Errorf("got %q", got)
	}
}
