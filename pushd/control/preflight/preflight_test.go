package preflight

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/observe/selfprobe"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// In a fleet, the node that tests the URLs might not get a value that is only for some nodes. A single node gets every value.
func TestURLsAreSetForTheWholeFleet(t *testing.T) {
	for _, alone := range []bool{false, true} {
		c := Checker{StoreKnobs: streams.NewKnobs(knob.NewRegistry()), Alone: func() bool { return alone }}
		values := map[string]string{selfprobe.URLsKnob: "https://push.example"}
		if err := c.knobs(values, nil); err != nil {
			t.Errorf("alone %v, for the fleet: %v", alone, err)
		}
		err := c.knobs(values, []string{selfprobe.URLsKnob})
		if refused := err != nil && strings.Contains(err.Error(), "for all nodes at once"); refused == alone {
			t.Errorf("alone %v, for some nodes: %v", alone, err)
		}
	}
}
