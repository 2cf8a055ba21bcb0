package testlan

import (
	"fmt"
	"net/netip"
	"os/exec"
	"strings"
	"testing"
)

// netns is where ip looks for namespaces by name.
const netns = "/run/netns"

// nowhere is a hardware address that no host has.
const nowhere = "02:de:ad:00:00:00"

// LAN is a switch with hosts, each in a network namespace; the test itself is
// the host .1. It ends with the test.
type LAN struct {
	t     testing.TB
	name  string
	hosts map[string]int // last byte of the address
}

// New makes a switch; a test needs no more than one.
func New(t testing.TB) *LAN {
	t.Helper()
	l := &LAN{t: t, name: "lan0", hosts: map[string]int{}}
	l.IP("link", "add", l.name, "address", "02:77:00:00:00:01", "type", "bridge") // else that of a host, which changes when that is unplugged
	t.Cleanup(func() { l.IP("link", "del", l.name) })
	l.IP("addr", "add", "10.77.0.1/24", "dev", l.name)
	l.IP("link", "set", l.name, "up")
	return l
}

// ipDo runs ip.
func ipDo(args ...string) error {
	if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("ip %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return nil
}

func (l *LAN) IP(args ...string) {
	l.t.Helper()
	if err := ipDo(args...); err != nil {
		l.t.Fatal(err)
	}
}

// Host adds a host and returns its address. Names are short: an interface's
// has 15 bytes at most.
func (l *LAN) Host(name string) string {
	l.t.Helper()
	l.hosts[name] = 10 + len(l.hosts)
	l.IP("netns", "add", name)
	l.t.Cleanup(func() { l.IP("netns", "del", name) })
	l.IP("link", "add", "v-"+name, "type", "veth", "peer", "name", "eth0", "netns", name)
	l.t.Cleanup(func() { l.IP("link", "del", "v-"+name) }) // with its namespace it would go some time later
	l.IP("link", "set", "v-"+name, "master", l.name, "up")
	l.IP("-n", name, "link", "set", "lo", "up")
	l.IP("-n", name, "addr", "add", l.Addr(name)+"/24", "dev", "eth0")
	l.IP("-n", name, "link", "set", "eth0", "up")
	return l.Addr(name)
}

func (l *LAN) Addr(name string) string { return fmt.Sprintf("10.77.0.%d", l.hosts[name]) }

// Cut loses all packets that one host sends to another, silently and only in
// this direction.
func (l *LAN) Cut(from, to string) {
	l.t.Helper()
	l.IP("-n", from, "neigh", "replace", l.Addr(to), "lladdr", nowhere, "dev", "eth0", "nud", "permanent")
}

// Join undoes Cut.
func (l *LAN) Join(from, to string) {
	l.t.Helper()
	l.IP("-n", from, "neigh", "del", l.Addr(to), "dev", "eth0")
}

// Unplug takes a host off the switch; Plug undoes it.
func (l *LAN) Unplug(name string) { l.t.Helper(); l.IP("link", "set", "v-"+name, "nomaster") }

func (l *LAN) Plug(name string) { l.t.Helper(); l.IP("link", "set", "v-"+name, "master", l.name) }

// More gives the test's own host n further addresses, of which it returns the first.
func (l *LAN) More(n int) netip.Addr {
	l.t.Helper()
	for i := range n {
		l.IP("addr", "add", fmt.Sprintf("10.77.0.%d/24", 200+i), "dev", l.name)
	}
	return netip.AddrFrom4([4]byte{10, 77, 0, 200})
}
