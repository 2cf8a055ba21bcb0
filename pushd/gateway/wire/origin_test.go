package wire

import "testing"

func TestForeign(t *testing.T) {
	f := func(origin, host string, want bool) {
		t.Helper()
		if got := (&Request{Origin: origin, Host: host}).Foreign(); got != want {
			t.Errorf("a page of %q asks %q: foreign %v, want %v", origin, host, got, want)
		}
	}
	f("", "127.0.0.1:7400", false) // no page
	f("http://127.0.0.1:3000", "127.0.0.1:7400", false)
	f("http://localhost", "LOCALHOST:7400", false)
	f("http://app.localhost:3000", "app.localhost:7400", false)
	f("http://[::1]:3000", "[::1]:7400", false)
	f("http://10.1.2.3", "10.1.2.3", false)
	f("https://shop.example", "shop.example", false)
	f("https://shop.example:8443", "Shop.example:443", false)
	f("https://evil.example", "127.0.0.1:7400", true)
	f("https://evil.example", "shop.example", true)
	f("http://localhost:3000", "127.0.0.1:7400", true)
	f("http://evil.example:7400", "evil.example:7400", true) // its name may be that of the visitor's machine by now
	f("https://evil.localhost.example", "127.0.0.1:7400", true)
	f("http://127.0.0.1.evil.example", "127.0.0.1", true)
	f("http://127.0.0.1@evil.example", "127.0.0.1", true)
	f("null", "127.0.0.1:7400", true)
	f("null", "", true)
	f("file://", "", true)
	f("%", "127.0.0.1", true)
	f("https://a", "a b", true)
}
