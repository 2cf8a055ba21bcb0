package config

import (
	"net"
	"testing"

	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/internal/config/settings"
)

func TestPlaceAdminSocket(t *testing.T) {
	t.Chdir(t.TempDir()) // the path of a socket must be short
	listen := func(path string) {
		l, err := net.Listen("unix", path)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
	}
	f := func(given settings.Sources, successor bool, want string) {
		t.Helper()
		c := Config{Settings: nodeconfig.Settings{AdminSocket: "default.sock", StateDir: "."}, Sources: given}
		c.PlaceAdminSocket(successor)
		if c.AdminSocket != want {
			t.Errorf("got %s, want %s", c.AdminSocket, want)
		}
	}
	state := settings.Sources{"state_dir": "flag"}
	f(state, false, "default.sock")
	listen("default.sock")
	f(state, false, "admin.sock")
	f(state, true, "default.sock")
	f(nil, false, "default.sock")
	f(settings.Sources{"state_dir": "flag", "admin_socket": "flag"}, false, "default.sock")
	listen("admin.sock")
	f(state, true, "admin.sock")
}
