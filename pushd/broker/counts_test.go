package broker

import (
	"strconv"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

func TestRefusalsEvictTheOldestUser(t *testing.T) {
	var p Broker
	p.refused.add([]byte("bob"), push.DropDuplicate)
	for i := range refusalsMax {
		p.refused.add([]byte(strconv.Itoa(i)), push.DropMemory)
	}
	if n := p.Refused("bob"); n != nil || len(p.refused.of) != refusalsMax {
		t.Errorf("after %d others: %v of %d", refusalsMax, n, len(p.refused.of))
	}
}
