package conn

import (
	"testing"
	"unsafe"

	"github.com/pushfleet/pushfleet/pushd/meter/stats"
)

func TestHandlingTakesAtMost16BytesForEachConnection(t *testing.T) {
	var r Records
	var columns stats.Columns
	if size := unsafe.Sizeof(r.arrivals[0]) + unsafe.Sizeof(columns.Handling[0]); size > 16 {
		t.Errorf("got %d bytes", size)
	}
}
