package router

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/retained"
)

func TestUpgradeKeepsTheCountOfEvictedValues(t *testing.T) {
	old := newBench(t, 4000, "retain.bytes_max", "0")
	old.Retained.Set(retained.Value{Group: "g", Tail: []byte("x"), Expires: time.Now().Add(time.Hour)})
	to := tell(t, old)
	to.settled(t, to.HandOver())
	if n := to.heir.Retained.Evicted(); n != 1 {
		t.Errorf("the new process counts %d evictions, want 1", n)
	}
}
