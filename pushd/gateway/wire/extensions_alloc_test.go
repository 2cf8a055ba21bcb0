package wire

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
)

func TestOffersDeflateDoesNotAllocate(t *testing.T) {
	testsize.SkipUnderRace(t)
	head := []byte("GET / HTTP/1.1\r\nSec-WebSocket-Extensions: other, permessage-deflate; client_max_window_bits\r\n\r\n")
	offered := false
	allocations := testing.AllocsPerRun(100, func() { offered = OffersDeflate(head) })
	if !offered || allocations > 0 {
		t.Errorf("offered: %v, with %v allocations", offered, allocations)
	}
}
