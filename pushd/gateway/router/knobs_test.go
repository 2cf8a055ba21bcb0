package router

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

func TestDefaultReplayBudgetLeavesRoomForQueues(t *testing.T) {
	f := func(messagesMiB int64, set string, wantMiB int64) {
		t.Helper()
		messages, err := slab.NewMessages(1<<26, func() int64 { return messagesMiB << 20 })
		if err != nil {
			t.Fatal(err)
		}
		defer messages.Close()
		registry := knob.NewRegistry()
		knobs := NewKnobs(registry)
		knobs.FollowMemory(32 << 30)
		if set != "" {
			if _, err := registry.Set("replay.bytes_max", set, "admin", ""); err != nil {
				t.Fatal(err)
			}
		}
		if got := (replayBudget{knobs.ReplayBytes, messages}).Get() >> 20; got != wantMiB {
			t.Errorf("%d MiB for all messages, and %q for replay: got %d MiB, want %d", messagesMiB, set, got, wantMiB)
		}
	}
	f(4096, "", 512)
	f(1024, "", 128)
	f(128, "", 64)
	f(512, "400MiB", 400)
}
