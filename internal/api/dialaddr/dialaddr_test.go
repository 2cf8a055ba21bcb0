package dialaddr

import "testing"

func TestNormalize(t *testing.T) {
	f := func(address, want string, socket bool) {
		t.Helper()
		if got := Normalize(address); got != want || IsSocket(address) != socket {
			t.Errorf("%q: got %q and socket = %v, want %q and %v", address, got, IsSocket(address), want, socket)
		}
	}
	f("gw-1:7401/", "gw-1:7401", false)
	f("[::1]:7401//", "[::1]:7401", false)
	f("GW_1/", "GW_1", false)
	f("HTTPS://gw-1/push/", "https://gw-1/push", false)
	f("", "", false)
	for _, socket := range []string{"/run/admin.sock", "run/admin.sock", "./admin", "unix:admin/", "unix:///run/a", "@admin"} {
		f(socket, socket, true)
	}
}
