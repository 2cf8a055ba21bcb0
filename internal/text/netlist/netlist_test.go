package netlist

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func TestContainsAgreesWithASearchOfAllNetworks(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	address := func() netip.Addr {
		if r.IntN(2) == 0 {
			return netip.AddrFrom16([16]byte{0x20, 14: byte(r.IntN(4)), 15: byte(r.Uint32())})
		}
		return netip.AddrFrom4([4]byte{10, 0, byte(r.IntN(4)), byte(r.Uint32())})
	}
	for range 100 {
		var all []netip.Prefix
		var text strings.Builder
		for range r.IntN(40) {
			a := address()
			all = append(all, netip.PrefixFrom(a, a.BitLen()-r.IntN(9)))
			text.WriteString(all[len(all)-1].String() + []string{"\r\n", ", ", " ; why\n", " # why\n"}[r.IntN(4)])
		}
		list, err := Parse([]byte(text.String()))
		if err != nil {
			t.Fatal(err)
		}
		for range 200 {
			a := address()
			if want := slices.ContainsFunc(all, func(p netip.Prefix) bool { return p.Contains(a) }); list.Contains(a) != want || list.Contains(netip.AddrFrom16(a.As16())) != want {
				t.Fatalf("%s in %v: want %t", a, all, want)
			}
		}
	}
}

func TestShortMappedNetworkIsRefusedOnlyInANewList(t *testing.T) {
	for text, accepted := range map[string]bool{
		"::1\n::ffff:10.0.0.0/8":             false,
		"::ffff:10.0.0.0/95":                 false,
		"::ffff:0.0.0.0/96, ::/8":            true,
		"10.0.0.0/8 ; was ::ffff:10.0.0.0/8": true,
	} {
		if err := CheckNew([]byte(text)); (err == nil) != accepted {
			t.Errorf("%q: got %v, want accepted = %v", text, err, accepted)
		}
		if _, err := Parse([]byte(text)); err != nil {
			t.Errorf("%q as a stored list: %v", text, err)
		}
	}
}

func TestNetmaskIsRefusedOnlyInANewList(t *testing.T) {
	f := func(text string, refused bool) {
		t.Helper()
		if err := CheckNew([]byte(text)); (err != nil) != refused {
			t.Errorf("%q: %v", text, err)
		}
		if _, err := Parse([]byte(text)); err != nil {
			t.Errorf("the stored list %q: %v", text, err)
		}
	}
	f("192.0.2.0 255.255.255.0", true)
	f("198.51.100.7\n10.0.0.0,255.0.0.0 # office", true)
	f("128.0.0.0 192.0.0.0", true)
	f("0.0.0.0 0.0.0.0", true)
	f("192.0.2.0 0.0.0.255", true)
	f("192.0.2.1 192.0.2.255", false)
	f("192.0.2.1 224.0.0.0/4 255.255.255.255", false)
	f("192.0.2.1\n255.255.255.255", false)
}
