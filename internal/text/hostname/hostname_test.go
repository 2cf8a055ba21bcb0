package hostname

import "testing"

func TestToASCII(t *testing.T) {
	f := func(address, want string) {
		t.Helper()
		if got := ToASCII(address); got != want {
			t.Errorf("ToASCII(%q) = %q, want %q", address, got, want)
		}
	}
	f("Bücher.example", "xn--bcher-kva.example")
	f("https://*.straße.example:8443/", "https://*.xn--strae-oqa.example:8443/")
	f("nats://jörg:pä.ss@bücher。example:4222/ä", "nats://jörg:pä.ss@xn--bcher-kva.example:4222/ä")
	for _, unchanged := range []string{"", "::1", "GW_1", "bü cher.example", "/run/ä.sock", "ä/admin.sock", "unix:ä", "@ä"} {
		f(unchanged, unchanged)
	}
}

func FuzzToASCII(f *testing.F) {
	f.Add("https://u@bücher.example:1/")
	f.Fuzz(func(t *testing.T, address string) {
		if got := ToASCII(address); got != address && len([]rune(address)) == len(address) {
			t.Errorf("%q has no international name, but became %q", address, got)
		}
	})
}
