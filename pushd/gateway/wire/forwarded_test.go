package wire

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

func TestForwarded(t *testing.T) {
	f := func(headers, want string) {
		t.Helper()
		if got := fmt.Sprint(Forwarded([]byte("GET /connect HTTP/1.1\r\nHost: h\r\n" + headers + "\r\n\r\n"))); got != want {
			t.Errorf("%q: %s, want %s", headers, got, want)
		}
	}
	f("X: y", "[]")
	f("X-Forwarded-For: 192.0.2.1, 192.0.2.2:80,", "[192.0.2.2 192.0.2.1]")
	f("X-Forwarded-For: 2001:db8::1\r\nx-forwarded-for: ::ffff:192.0.2.2", "[192.0.2.2 2001:db8::1]")
	f("X-Forwarded-For: 192.0.2.1, unknown, 192.0.2.2", "[192.0.2.2]")
	f(`Forwarded: for=192.0.2.1, proto=https;For="[2001:db8::1]:4711"`, "[2001:db8::1 192.0.2.1]")
	f(`Forwarded: for="192.0.2.1, for=192.0.2.2`, "[192.0.2.2 192.0.2.1]")
	f(`Forwarded: for=192.0.2.1, for=_hidden`, "[]")
	f(`Forwarded: host="a;for=192.0.2.9";for=192.0.2.1`, "[]")
	f("Forwarded: for=192.0.2.1\r\nX-Forwarded-For: 192.0.2.2", "[192.0.2.2]")
}

// Whatever a client sends, the entry that the proxy appends is the first hop.
func FuzzForwarded(f *testing.F) {
	f.Add(`for="[::1`)
	f.Add(strings.Repeat("10.0.0.1,", 40))
	f.Fuzz(func(t *testing.T, sent string) {
		for name, entry := range map[string]string{"X-Forwarded-For": "192.0.2.7", "Forwarded": "for=192.0.2.7"} {
			hops := Forwarded([]byte(name + ": " + strings.ReplaceAll(sent, "\n", "") + ", " + entry + "\r\n\r\n"))
			if len(hops) == 0 || len(hops) > forwardedMax || hops[0] != netip.MustParseAddr("192.0.2.7") {
				t.Errorf("%s: %v", name, hops)
			}
		}
	})
}
