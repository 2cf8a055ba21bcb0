package listeners

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

func TestSuccessorMayNarrowOrWidenAListener(t *testing.T) {
	f := func(want bool, old string, next ...string) {
		t.Helper()
		s := New(&config.Config{Settings: nodeconfig.Settings{Listen: next}})
		s.Adopt([]handover.Listener{{Asked: old, Addr: old}})
		if s.All()[0].Replaces != want {
			t.Errorf("%s to %s: want Replaces = %v", old, next, want)
		}
	}
	f(true, "[::]:7400", "127.0.0.1:7400")
	f(true, "127.0.0.1:7400", "0.0.0.0:7400")
	f(false, "[::]:7400", "127.0.0.1:7402")
	f(false, "127.0.0.1:7400", "127.0.0.2:7400")
	f(false, "[::]:7400", "127.0.0.1:7400", "[::]:7400")
}
