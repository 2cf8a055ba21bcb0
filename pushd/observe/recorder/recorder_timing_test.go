package recorder

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/diagnosis/record"
)

// BenchmarkLook is the cost of a look of every 100 ms.
func BenchmarkLook(b *testing.B) {
	g := newRig(&testing.T{}, nil)
	var r record.Record
	b.ReportAllocs()
	for b.Loop() {
		g.sampler.look(time.Now(), 1, 2, &r)
	}
}
