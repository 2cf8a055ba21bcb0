package fleet

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
)

// One message that is never answered holds up no others.
func TestFatesAreBounded(t *testing.T) {
	ended := 0
	f := fates{end: func(uint32, push.DropReason) { ended++ }}
	stuck := f.open(1, 7, false, router.Absent)
	for range 2 * fatesMax {
		f.decide(f.open(2, 8, false, router.Absent), 2, saidRouted)
	}
	if ended != 2*fatesMax || len(f.ring) > fatesMax {
		t.Errorf("%d ended, room for %d", ended, len(f.ring))
	}
	if f.decide(stuck, 1, saidRouted); ended != 2*fatesMax {
		t.Error("one that was given up is answered")
	}
}
