package figures

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

func TestMessagesForADeadNodeAreNotLost(t *testing.T) {
	var m serviceMeter
	var sum serviceSum
	var dropped [push.DropReasonCount]uint64
	m.addBrokerDrops(&sum, dropped)
	dropped[push.DropUnreachable], dropped[push.DropLinkFull] = 328, 2
	m.addBrokerDrops(&sum, dropped)
	if got := sum.of(0); got.Lost() != 2 || got.Owed != 2 {
		t.Errorf("got %+v", got)
	}
}
