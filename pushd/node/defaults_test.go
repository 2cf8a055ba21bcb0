//go:build integration

package node

import (
	"fmt"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/control/config"
)

func TestDefaultsFollowTheMemory(t *testing.T) {
	f := func(machine, limit int64, set map[string]string, want string) {
		t.Helper()
		k, err := startKnobs(&config.Config{MachineMemory: machine << 30, MemoryLimit: limit << 30, Knobs: set}, 1000)
		if err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprint(k.router.GroupsMax.Get(), k.router.ReplayBytes.Get()>>20, k.router.LogBytes.Get()>>20, k.messages.Get()>>20)
		if got != want {
			t.Errorf("%d GiB, limited to %d, with %v: got %s, want %s", machine, limit, set, got, want)
		}
	}
	f(0, 0, nil, "65536 64 64 512")
	f(4, 0, nil, "1048576 64 64 512")
	f(16, 0, nil, "4194304 256 256 2048")
	f(1024, 0, nil, "8388608 16384 16384 65536")
	f(64, 1, nil, "262144 32 32 256")
	f(16, 0, map[string]string{"groups.max": "65536", "replay.bytes_max": "64MiB"}, "65536 64 256 2048")
}
